import org.apache.spark.sql.SparkSession;
import org.apache.spark.sql.streaming.Trigger;

/** Copies the topic orders to the topic Spark in upper case, with Structured Streaming. */
public class Spark {
  public static void main(String[] args) throws Exception {
    try (var spark = SparkSession.builder().master("local[1]").config("spark.ui.enabled", false).getOrCreate()) {
      spark.readStream().format("kafka").option("kafka.bootstrap.servers", args[0]).option("subscribe", "orders")
          .option("startingOffsets", "earliest").load()
          .selectExpr("upper(cast(value as string)) as value")
          .writeStream().format("kafka").option("kafka.bootstrap.servers", args[0]).option("topic", "Spark")
          .option("checkpointLocation", args[1]).trigger(Trigger.AvailableNow()).start().awaitTermination();
    }
  }
}
