# Prints the median of each figure, for each measurement and broker.
group_by([.what, .broker])[]
| (.[0].what + " " + .[0].broker + ": ") as $head
| [.[] | to_entries[] | select(.value | type == "number")]
| group_by(.key)
| map(.[0].key + " " + (map(.value) | sort | .[length / 2 | floor] | tostring))
| $head + join(", ")
