package io.github.kbroker;

import java.util.List;
import java.util.Map;

/** What a scenario has done. The summary says what has happened, or what the scenario is waiting for. */
public record ScenarioState(String name, boolean tookEffect, String summary, List<Evidence> evidence) {
  /** A range of offsets that the scenario has affected. */
  public record Evidence(String what, String topic, int partition, long firstOffset, long lastOffset) {
    static Evidence of(Map<?, ?> json) {
      return new Evidence((String) json.get("what"), (String) json.get("topic"), Json.integer(json, "partition"),
          Json.number(json, "firstOffset"), Json.number(json, "lastOffset"));
    }
  }

  static ScenarioState of(Map<?, ?> json) {
    return new ScenarioState((String) json.get("name"), (Boolean) json.get("tookEffect"), (String) json.get("summary"),
        Json.maps(json.get("evidence")).stream().map(Evidence::of).toList());
  }
}
