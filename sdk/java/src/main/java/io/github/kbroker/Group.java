package io.github.kbroker;

import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/** The current state of a group. The state has Kafka's name, and the lag is -1 if unknown. */
public record Group(String id, String state, List<Member> members, long lag) {
  /** A member, with its assigned partitions by topic. */
  public record Member(String id, String clientId, Map<String, List<Integer>> partitions) {
    static Member of(Map<?, ?> json) {
      Map<String, List<Integer>> partitions = new LinkedHashMap<>();
      Json.map(json.get("partitions")).forEach((topic, numbers) ->
          partitions.put((String) topic, ((List<?>) numbers).stream().map(Integer.class::cast).toList()));
      return new Member((String) json.get("id"), (String) json.get("clientId"), partitions);
    }
  }

  static Group of(Map<?, ?> json) {
    List<Member> members = Json.maps(json.get("members")).stream().map(Member::of).toList();
    return new Group((String) json.get("id"), (String) json.get("state"), members, Json.number(json, "lag"));
  }
}
