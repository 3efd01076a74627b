package io.github.kbroker.kafkatests;

import java.io.DataInputStream;
import java.io.IOException;
import java.net.InetAddress;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import org.apache.kafka.common.message.SaslAuthenticateRequestData;
import org.apache.kafka.common.message.SaslHandshakeRequestData;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.requests.SaslAuthenticateRequest;
import org.apache.kafka.common.requests.SaslHandshakeRequest;
import org.apache.kafka.common.test.JaasUtils;

/** Sends requests to one particular broker. Kafka's admin client would choose the broker itself. */
final class BrokerConnection implements AutoCloseable {
  private static final int RESPONSE_TIMEOUT_MILLIS = 30_000;

  private final Socket socket;

  BrokerConnection(int port) throws IOException {
    socket = new Socket(InetAddress.getLoopbackAddress(), port);
    socket.setSoTimeout(RESPONSE_TIMEOUT_MILLIS);
  }

  void authenticateAsAdmin() throws IOException {
    send(new SaslHandshakeRequest.Builder(new SaslHandshakeRequestData().setMechanism("PLAIN")).build());
    String credentials = "\0" + JaasUtils.KAFKA_PLAIN_ADMIN + "\0" + JaasUtils.KAFKA_PLAIN_ADMIN_PASSWORD;
    SaslAuthenticateRequestData data =
        new SaslAuthenticateRequestData().setAuthBytes(credentials.getBytes(StandardCharsets.UTF_8));
    send(new SaslAuthenticateRequest.Builder(data).build());
  }

  AbstractResponse send(AbstractRequest request) throws IOException {
    RequestHeader header = new RequestHeader(request.apiKey(), request.version(), "kafka-tests", 1);
    ByteBuffer message = request.serializeWithHeader(header);
    ByteBuffer frame = ByteBuffer.allocate(Integer.BYTES + message.remaining());
    socket.getOutputStream().write(frame.putInt(message.remaining()).put(message).array());

    DataInputStream in = new DataInputStream(socket.getInputStream());
    return AbstractResponse.parseResponse(ByteBuffer.wrap(in.readNBytes(in.readInt())), header);
  }

  @Override
  public void close() throws IOException {
    socket.close();
  }
}
