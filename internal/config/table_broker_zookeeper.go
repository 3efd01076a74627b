package config

// brokerZooKeeperKeys are the settings of Kafka 3 with which brokers find each other, sorted by name.
var brokerZooKeeperKeys = []Key{
	{Scope: Broker, Name: zooKeeperConnect, Type: TypeString, Own: true, Effect: true,
		Doc: "The ZooKeeper in which brokers find each other, as HOST:PORT[,HOST:PORT]...[/CHROOT], as in Kafka 3. It is " +
			"ignored with process.roles or other cluster settings. DescribeConfigs doesn't return it."},
	{Scope: Broker, Name: zooKeeperTimeout, Type: TypeInt, Default: "30000", HasDefault: true, Own: true, Effect: true,
		Doc: "How long a new broker waits for ZooKeeper before it starts standalone. Any value but a positive number " +
			"means the default. DescribeConfigs doesn't return it."},
}
