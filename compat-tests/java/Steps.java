import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;

import org.apache.kafka.common.utils.internals.Exit;

import java.io.BufferedReader;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.File;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;

/**
 * Runs the main methods of Kafka's command-line tools one after another in one JVM, so that a hundred of them take seconds.
 *
 * It reads a JSON object a line and answers each with one:
 *   {"run": CLASS, "args": [..], "in": TEXT, "until": REGEXP, "limit": MILLISECONDS}   a tool, from its start to its end; with "until"
 *                                                                   it is run again until what it prints holds the pattern
 *   {"start": NAME, "run": CLASS, ...}                              a tool that stays; answered at once
 *   {"stop": NAME}                                                  ends such a tool as a SIGTERM would: by its shutdown hooks
 * The answer is {"exit": STATUS, "out": TEXT, "err": TEXT}; a tool that outlives its limit has the status 124.
 *
 * Standard streams, exit() and shutdown hooks belong to the thread that uses them and to the threads that it starts.
 * A thread's output ends at its exit(), that of the others when the hooks have run. Each run has the classes of the tools for itself, for
 * they count in static fields; the clients' classes are shared.
 */
public final class Steps {
    private static final int TIMED_OUT = 124;
    private static final long PAUSE_MILLIS = 100; // between two runs of one tool that is waited for
    private static final InheritableThreadLocal<Run> CURRENT = new InheritableThreadLocal<>();
    private static final ThreadLocal<Boolean> GONE = ThreadLocal.withInitial(() -> false); // it called exit()
    private static final PrintStream REAL_ERR = System.err;

    /** Thrown where a process would have ended. */
    private static final class Ended extends Error {
        Ended() {
            super("exit", null, false, false);
        }
    }

    /** One tool's life. */
    private static final class Run {
        final ByteArrayOutputStream out = new ByteArrayOutputStream();
        final ByteArrayOutputStream err = new ByteArrayOutputStream();
        final InputStream in;
        final List<Runnable> hooks = new ArrayList<>();
        Integer exit;
        boolean over; // the hooks have run: the process would be gone
        Thread thread;

        Run(String in) {
            this.in = new ByteArrayInputStream(in.getBytes(StandardCharsets.UTF_8));
        }

        synchronized void write(boolean toErr, byte[] b, int off, int len) {
            if (!over) {
                (toErr ? err : out).write(b, off, len);
            }
        }

        synchronized void end(int status, String message) {
            if (exit == null) {
                if (message != null) {
                    err.writeBytes((message + "\n").getBytes(StandardCharsets.UTF_8));
                }
                exit = status;
            }
        }

        synchronized String text(ByteArrayOutputStream of) {
            return of.toString(StandardCharsets.UTF_8);
        }

        synchronized List<Runnable> takeHooks() {
            List<Runnable> all = new ArrayList<>(hooks);
            hooks.clear();
            return all;
        }
    }

    private static OutputStream redirect(boolean toErr) {
        return new OutputStream() {
            @Override
            public void write(int b) {
                write(new byte[] {(byte) b}, 0, 1);
            }

            @Override
            public void write(byte[] b, int off, int len) {
                Run r = CURRENT.get();
                if (r != null && !GONE.get()) {
                    r.write(toErr, b, off, len);
                } else if (r == null) {
                    REAL_ERR.write(b, off, len);
                }
            }
        };
    }

    private static void exit(int status, String message) {
        Run r = CURRENT.get();
        if (r != null) {
            r.end(status, message);
            GONE.set(true);
        }
        throw new Ended();
    }

    /** Loads the tools' classes anew and everything else as ever. */
    private static final class ToolClasses extends URLClassLoader {
        ToolClasses(URL[] jars) {
            super(jars, Steps.class.getClassLoader());
        }

        @Override
        protected Class<?> loadClass(String name, boolean resolve) throws ClassNotFoundException {
            synchronized (getClassLoadingLock(name)) {
                Class<?> loaded = findLoadedClass(name);
                if (loaded == null && name.startsWith("org.apache.kafka.tools.")) {
                    try {
                        loaded = findClass(name);
                    } catch (ClassNotFoundException e) {
                        loaded = null; // it isn't in the tools' jars
                    }
                }
                return loaded != null ? loaded : super.loadClass(name, resolve);
            }
        }
    }

    private static URL[] toolJars() throws IOException {
        List<URL> jars = new ArrayList<>();
        for (String jar : System.getProperty("java.class.path").split(File.pathSeparator)) {
            if (new File(jar).getName().startsWith("kafka-tools-")) {
                jars.add(new File(jar).toURI().toURL());
            }
        }
        return jars.toArray(new URL[0]);
    }

    private static Run start(JsonNode step) throws Exception {
        Run r = new Run(step.path("in").asText(""));
        List<String> args = new ArrayList<>();
        step.path("args").forEach(a -> args.add(a.asText()));
        ToolClasses classes = new ToolClasses(toolJars());
        Class<?> tool = Class.forName(step.get("run").asText(), true, classes);
        r.thread = new Thread(() -> {
            CURRENT.set(r);
            try {
                tool.getMethod("main", String[].class).invoke(null, (Object) args.toArray(new String[0]));
                r.end(0, null);
            } catch (InvocationTargetException e) {
                if (!(e.getCause() instanceof Ended)) {
                    e.getCause().printStackTrace();
                }
                r.end(1, null);
            } catch (Throwable e) {
                r.end(1, "can't be run: " + e);
            }
        });
        r.thread.setContextClassLoader(classes);
        r.thread.setDaemon(true);
        r.thread.start();
        return r;
    }

    private static void finish(Run r, long limitMillis) throws InterruptedException {
        r.thread.join(limitMillis);
        if (r.thread.isAlive()) {
            StringBuilder where = new StringBuilder("still running:\n");
            for (StackTraceElement e : r.thread.getStackTrace()) {
                where.append("\tat ").append(e).append('\n');
            }
            r.end(TIMED_OUT, where.toString());
            r.thread.interrupt();
        }
        hooks(r);
        synchronized (r) {
            r.over = true;
        }
    }

    private static void hooks(Run r) throws InterruptedException {
        for (Runnable hook : r.takeHooks()) {
            Thread t = new Thread(() -> {
                CURRENT.set(r);
                hook.run();
            });
            t.setDaemon(true);
            t.start();
            t.join(10_000);
        }
    }

    private static ObjectNode answer(ObjectMapper json, Run r) {
        ObjectNode n = json.createObjectNode();
        n.put("exit", r.exit == null ? 0 : r.exit);
        n.put("out", r.text(r.out));
        n.put("err", r.text(r.err));
        return n;
    }

    public static void main(String[] unused) throws Exception {
        PrintStream answers = System.out;
        BufferedReader steps = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        System.setOut(new PrintStream(redirect(false), true, StandardCharsets.UTF_8));
        System.setErr(new PrintStream(redirect(true), true, StandardCharsets.UTF_8));
        System.setIn(new InputStream() {
            @Override
            public int read() throws IOException {
                Run r = CURRENT.get();
                return r == null ? -1 : r.in.read();
            }

            @Override
            public int read(byte[] b, int off, int len) throws IOException {
                Run r = CURRENT.get();
                return r == null ? -1 : r.in.read(b, off, len);
            }

            @Override
            public int available() throws IOException {
                Run r = CURRENT.get();
                return r == null ? 0 : r.in.available();
            }
        });
        Exit.setExitProcedure(Steps::exit);
        Exit.setHaltProcedure(Steps::exit);
        Exit.setShutdownHookAdder((name, hook) -> {
            Run r = CURRENT.get();
            if (r != null) {
                synchronized (r) {
                    r.hooks.add(hook);
                }
            }
        });

        ObjectMapper json = new ObjectMapper();
        Map<String, Run> staying = new HashMap<>();
        for (String line; (line = steps.readLine()) != null; ) {
            JsonNode step = json.readTree(line);
            long limit = step.path("limit").asLong(60_000);
            Run r;
            if (step.has("stop")) {
                r = staying.remove(step.get("stop").asText());
                if (r == null) {
                    throw new IllegalArgumentException("nothing was started by the name " + step.get("stop"));
                }
                hooks(r);
                finish(r, limit);
            } else if (step.has("start")) {
                r = start(step);
                staying.put(step.get("start").asText(), r);
            } else {
                Pattern until = step.hasNonNull("until") ? Pattern.compile(step.get("until").asText(), Pattern.DOTALL) : null;
                long deadline = System.nanoTime() + limit * 1_000_000;
                while (true) {
                    r = start(step);
                    finish(r, limit);
                    if (until == null || until.matcher(r.text(r.out) + r.text(r.err)).find() || System.nanoTime() > deadline) {
                        break;
                    }
                    Thread.sleep(PAUSE_MILLIS);
                }
            }
            answers.println(json.writeValueAsString(answer(json, r)));
            answers.flush();
        }
        Runtime.getRuntime().halt(0); // tools that were left behind don't keep the JVM
    }
}
