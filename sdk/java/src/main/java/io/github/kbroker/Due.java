package io.github.kbroker;

/** The events that a clock advance triggered. The summary also covers events that have no component here. */
public record Due(String summary, int membersExpired, int rebalances, int transactionsAborted, int segmentsDeleted) {
  static Due of(Object json) {
    return new Due((String) Json.map(json).get("summary"), Json.integer(json, "membersExpired"),
        Json.integer(json, "rebalances"), Json.integer(json, "transactionsAborted"),
        Json.integer(json, "segmentsDeleted"));
  }
}
