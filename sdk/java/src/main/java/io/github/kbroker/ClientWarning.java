package io.github.kbroker;

import java.util.Map;

/** A probable mistake of a client. The message says what happened, and the advice what to change. */
public record ClientWarning(String kind, String message, String advice) {
  static ClientWarning of(Map<?, ?> json) {
    return new ClientWarning((String) json.get("kind"), (String) json.get("message"), (String) json.get("advice"));
  }
}
