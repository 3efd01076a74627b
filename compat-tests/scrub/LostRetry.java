import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Properties;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * An idempotent producer that runs the commands of retries_test.go from standard input, and prints a line for each.
 *
 * <p>Arguments: bootstrap servers, topic, transactional ID or an empty string.
 */
public class LostRetry {
    public static void main(String[] args) throws Exception {
        Properties config = new Properties();
        config.put("bootstrap.servers", args[0]);
        config.put("delivery.timeout.ms", "600000");
        if (!args[2].isEmpty()) {
            config.put("transactional.id", args[2]);
            config.put("transaction.timeout.ms", "600000");
        }

        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
                var commands = new BufferedReader(new InputStreamReader(System.in))) {
            if (!args[2].isEmpty()) {
                producer.initTransactions();
            }
            for (String command = commands.readLine(); command != null; command = commands.readLine()) {
                try {
                    run(producer, args[1], command);
                    System.out.println("ok");
                } catch (ExecutionException | KafkaException e) {
                    System.out.println("failed: " + e);
                }
            }
        }
    }

    private static void run(KafkaProducer<String, String> producer, String topic, String command) throws Exception {
        switch (command) {
            case "begin" -> producer.beginTransaction();
            case "commit" -> producer.commitTransaction();
            case "abort" -> producer.abortTransaction();
            default -> producer.send(new ProducerRecord<>(topic, command.substring("send ".length()), "value")).get();
        }
    }
}
