package io.github.kbroker;

import java.util.Map;
import java.util.Set;
import java.util.function.UnaryOperator;
import org.springframework.asm.ClassReader;
import org.springframework.asm.ClassVisitor;
import org.springframework.asm.ClassWriter;
import org.springframework.asm.MethodVisitor;
import org.springframework.asm.Opcodes;
import org.springframework.asm.Type;
import org.springframework.util.StringUtils;

/** The changes to spring-kafka-test's classes. Its annotations, placeholders and client helpers stay as they are. */
final class SpringKafkaRewriter {
  /** The methods that {@link EmbeddedBroker} implements under the same names, with its descriptors. */
  private static final Map<String, String> REPLACED = Map.of(
      "afterPropertiesSet", "(Ljava/lang/Object;)V",
      "destroy", "(Ljava/lang/Object;)V",
      "getBrokersAsString", "(Ljava/lang/Object;)Ljava/lang/String;",
      "getBrokerAddress", "(Ljava/lang/Object;I)Ljava/lang/Object;",
      "bounce", "(Ljava/lang/Object;Ljava/lang/Object;)V",
      "restart", "(Ljava/lang/Object;I)V");
  /** The methods that return objects of Kafka's or ZooKeeper's server. */
  private static final Set<String> UNSUPPORTED =
      Set.of("getKafkaServer", "getKafkaServers", "getZookeeper", "getZooKeeperClient", "getCluster");
  /** The fields that the addTopics methods compare with null, to check that the broker has started. */
  private static final Set<String> SERVER_FIELDS = Set.of("zookeeper", "cluster");

  private static final String TARGET = Type.getInternalName(EmbeddedBroker.class);

  private SpringKafkaRewriter() {}

  /** Makes a broker class start kbroker. */
  static byte[] broker(byte[] original) {
    return rewrite(original, writer -> new ClassVisitor(Opcodes.ASM9, writer) {
      @Override
      public MethodVisitor visitMethod(int access, String name, String descriptor, String generic, String[] thrown) {
        MethodVisitor method = super.visitMethod(access, name, descriptor, generic, thrown);
        if (name.startsWith("addTopics")) return withoutServerCheck(method);
        if (!REPLACED.containsKey(name) && !UNSUPPORTED.contains(name)) return method;
        writeCall(method, name, Type.getMethodType(descriptor));
        return null; // drops the original code
      }
    });
  }

  /** Adds {@link EmbeddedTestCycle} to the JUnit extension that each class with EmbeddedKafka has. */
  static byte[] extension(byte[] original) {
    return rewrite(original, writer -> new ClassVisitor(Opcodes.ASM9, writer) {
      @Override
      public void visit(int version, int access, String name, String generic, String parent, String[] interfaces) {
        super.visit(version, access, name, generic, parent,
            StringUtils.addStringToArray(interfaces, Type.getInternalName(EmbeddedTestCycle.class)));
      }
    });
  }

  private static byte[] rewrite(byte[] original, UnaryOperator<ClassVisitor> change) {
    ClassWriter writer = new ClassWriter(ClassWriter.COMPUTE_MAXS);
    new ClassReader(original).accept(change.apply(writer), 0);
    return writer.toByteArray();
  }

  private static void writeCall(MethodVisitor method, String name, Type type) {
    method.visitCode();
    if (UNSUPPORTED.contains(name)) {
      method.visitLdcInsn(name);
      method.visitMethodInsn(Opcodes.INVOKESTATIC, TARGET, "reject", "(Ljava/lang/String;)Ljava/lang/Object;", false);
    } else {
      method.visitVarInsn(Opcodes.ALOAD, 0);
      int slot = 1;
      for (Type argument : type.getArgumentTypes()) method.visitVarInsn(argument.getOpcode(Opcodes.ILOAD), slot++);
      method.visitMethodInsn(Opcodes.INVOKESTATIC, TARGET, name, REPLACED.get(name), false);
    }
    Type result = type.getReturnType();
    if (result.getSort() == Type.OBJECT) method.visitTypeInsn(Opcodes.CHECKCAST, result.getInternalName());
    method.visitInsn(result.getOpcode(Opcodes.IRETURN));
    method.visitMaxs(0, 0);
    method.visitEnd();
  }

  /** Omitting the read of a field leaves {@code this} on the stack, which isn't null. */
  private static MethodVisitor withoutServerCheck(MethodVisitor method) {
    return new MethodVisitor(Opcodes.ASM9, method) {
      @Override
      public void visitFieldInsn(int opcode, String owner, String name, String descriptor) {
        if (!SERVER_FIELDS.contains(name)) super.visitFieldInsn(opcode, owner, name, descriptor);
      }
    };
  }
}
