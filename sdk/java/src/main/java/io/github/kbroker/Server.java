package io.github.kbroker;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.io.UncheckedIOException;
import java.net.HttpURLConnection;
import java.net.MalformedURLException;
import java.net.Proxy;
import java.net.URI;
import java.net.URL;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;

/** Requests to the broker's HTTP port. They bypass the proxies, caches and URL handlers that HTTP mocks install. */
final class Server {
  private static final int CONNECT_MILLIS = 10_000;
  /** How long a response may take. The broker itself times out each wait, after at most an hour. */
  private static final int RESPONSE_MILLIS = 3_660_000;

  /** A URL that is resolved against one of these keeps the handler from before the first broker started. */
  private static final URL HTTP = baseOf("http"), HTTPS = baseOf("https");

  final String url;
  final String urlWithCredentials;
  final String host;
  private final String credentials;

  Server(String given) {
    URI uri = URI.create(given.contains("://") ? given.strip() : "http://" + given.strip());
    if (!uri.getScheme().matches("https?") || uri.getRawAuthority() == null) {
      throw new IllegalArgumentException("the broker URL must point to its HTTP port, such as http://localhost:9644");
    }
    String address = uri.getRawAuthority().replaceFirst(".*@", ""); // getHost rejects names with underscores
    host = address.replaceFirst(":\\d*$", "");
    url = uri.getScheme() + "://" + address + uri.getRawPath().replaceFirst("(/v1)?/*$", "");
    urlWithCredentials = url.replace("//" + address, "//" + uri.getRawAuthority());
    int end = uri.getAuthority().lastIndexOf('@');
    credentials = end < 0
        ? null
        : Base64.getEncoder().encodeToString(uri.getAuthority().substring(0, end).getBytes(UTF_8));
  }

  /** Sends a request, and returns when the response starts. */
  HttpURLConnection open(String method, String path, Object body) {
    try {
      URL target = new URL(url.startsWith("https:") ? HTTPS : HTTP, url + path);
      HttpURLConnection http = (HttpURLConnection) target.openConnection(Proxy.NO_PROXY);
      http.setUseCaches(false);
      http.setRequestMethod(method);
      http.setConnectTimeout(CONNECT_MILLIS);
      http.setReadTimeout(RESPONSE_MILLIS);
      http.setRequestProperty("Accept", "application/json");
      http.setRequestProperty("Content-Type", "application/json");
      if (credentials != null) http.setRequestProperty("Authorization", "Basic " + credentials);
      if (body != null) {
        byte[] content = Json.write(body).getBytes(UTF_8);
        http.setDoOutput(true);
        try (OutputStream out = http.getOutputStream()) {
          out.write(content);
        }
      }
      http.getResponseCode();
      return http;
    } catch (IOException e) {
      throw noResponse(e);
    }
  }

  Object call(String method, String path, Object body) {
    HttpURLConnection http = open(method, path, body);
    int status;
    String text;
    try {
      status = http.getResponseCode();
      try (InputStream in = status < 400 ? http.getInputStream() : http.getErrorStream()) {
        text = in == null ? "" : new String(in.readAllBytes(), UTF_8);
      }
    } catch (IOException e) {
      throw noResponse(e);
    }
    Object result;
    try {
      result = Json.read(text);
    } catch (IllegalArgumentException e) {
      throw new AssertionError(method + " " + url + path + ": " + status + ", " + e.getMessage(), e);
    }
    if (status < 300) return result;
    Map<?, ?> rejection = Json.map(result);
    Object reason = rejection.containsKey("error") ? rejection.get("error") : rejection.get("message");
    String allowed = rejection.get("allowed") instanceof List<?> list
        ? list.stream().map(String::valueOf).collect(Collectors.joining(", ", " (valid values: ", ")"))
        : "";
    throw new AssertionError((reason == null ? text : reason) + allowed);
  }

  /** The brokers' addresses. A wildcard address is replaced with the URL's host. */
  String bootstrap(String root) {
    return Json.maps(call("GET", root + "/brokers", null)).stream()
        .map(broker -> (String) ((List<?>) broker.get("addresses")).get(0))
        .map(address -> address.replaceFirst("^(0\\.0\\.0\\.0|\\[::]|):", host + ":"))
        .collect(Collectors.joining(","));
  }

  private static URL baseOf(String scheme) {
    try {
      return URI.create(scheme + "://localhost/").toURL();
    } catch (MalformedURLException e) {
      throw new UncheckedIOException(e);
    }
  }

  private UncheckedIOException noResponse(IOException cause) {
    return new UncheckedIOException("failed to reach kbroker at " + url + ": " + cause.getMessage(), cause);
  }
}
