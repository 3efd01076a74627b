package config

// groupHiddenKeys are a group's settings that Kafka calls internal, sorted by name.
var groupHiddenKeys = []Key{
	{Scope: Group, Name: "consumer.assignor.offload.enable", Type: TypeBoolean, Default: "true", HasDefault: true,
		Synonyms: []string{"group.consumer.assignor.offload.enable"}, Hidden: true,
		Doc: "Whether assignments are computed on background threads."},
	{Scope: Group, Name: "share.assignor.offload.enable", Type: TypeBoolean, Default: "true", HasDefault: true,
		Synonyms: []string{"group.share.assignor.offload.enable"}, Hidden: true,
		Doc: "Whether assignments are computed on background threads."},
	{Scope: Group, Name: "streams.acceptable.recovery.lag", Type: TypeLong, Default: "10000", HasDefault: true,
		Valid: "[0,...]", Synonyms: []string{"group.streams.acceptable.recovery.lag"}, Hidden: true, Effect: true,
		Doc: "Maximum lag at which a client counts as caught up and can take over a task."},
	{Scope: Group, Name: "streams.assignor.offload.enable", Type: TypeBoolean, Default: "true", HasDefault: true,
		Synonyms: []string{"group.streams.assignor.offload.enable"}, Hidden: true,
		Doc: "Whether assignments are computed on background threads."},
	{Scope: Group, Name: "streams.num.warmup.replicas", Type: TypeInt, Default: "2", HasDefault: true, Valid: "[0,...]",
		Synonyms: []string{"group.streams.num.warmup.replicas"}, Hidden: true,
		Doc: "Maximum number of warm-up replicas."},
	{Scope: Group, Name: "streams.task.offset.interval.ms", Type: TypeInt, Default: "60000", HasDefault: true,
		Valid: "[1,...]", Synonyms: []string{"group.streams.task.offset.interval.ms"}, Hidden: true, Effect: true,
		Doc: "Interval at which members report their task offsets."},
}
