package io.github.kbroker;

/** A rule that makes requests fail, until it is closed or the broker is reset. */
public final class Fault implements AutoCloseable {
  private final Kbroker kafka;
  private final int id;
  private volatile Integer finalHits;

  Fault(Kbroker kafka, int id) {
    this.kafka = kafka;
    this.id = id;
  }

  /** Returns how many requests the fault has hit. After {@link #close}, returns the final count. */
  public int hits() {
    if (finalHits != null) return finalHits;
    return Json.maps(kafka.call("GET", "/faults", null)).stream()
        .filter(fault -> Json.integer(fault, "id") == id)
        .mapToInt(fault -> Json.integer(fault, "hits"))
        .sum();
  }

  /** Waits until the fault has hit this many requests. */
  public void await(int hits) {
    kafka.call("POST", "/wait", kafka.timed("fault", id, "hits", hits));
  }

  @Override
  public void close() {
    finalHits = hits();
    kafka.call("DELETE", "/faults/" + id, null);
  }
}
