import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.flink.api.common.functions.MapFunction;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.state.CheckpointListener;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * Writes accounts to the topic default.accounts exactly once. The arguments are the broker, the
 * number of accounts and a directory for checkpoints.
 *
 * <p>The job prints "running" after an early checkpoint. After a later one, it prints "failing" and
 * fails once, so that Flink restores it.
 */
public class Accounts implements MapFunction<Long, String>, CheckpointListener {
  static final AtomicBoolean ANNOUNCED = new AtomicBoolean();
  static final AtomicBoolean FAILED = new AtomicBoolean();

  private long written;

  public static void main(String[] args) throws Exception {
    var c = new Configuration();
    for (var key : new String[] {"rest.address", "rest.bind-address", "jobmanager.rpc.address",
        "jobmanager.bind-host", "taskmanager.host", "taskmanager.bind-host"}) {
      c.setString(key, "127.0.0.1");
    }
    c.setString("rest.bind-port", "0");
    c.setString("security.delegation.tokens.enabled", "false");
    c.setString("heartbeat.timeout", "10min");
    c.setString("parallelism.default", "2");
    c.setString("execution.checkpointing.dir", "file://" + args[2]);
    c.setString("execution.checkpointing.interval", "1s");
    c.setString("restart-strategy.type", "fixed-delay");
    c.setString("restart-strategy.fixed-delay.attempts", "5");
    var records = KafkaRecordSerializationSchema.<String>builder()
        .setTopic("default.accounts").setValueSerializationSchema(new SimpleStringSchema()).build();
    var sink = KafkaSink.<String>builder()
        .setBootstrapServers(args[0])
        .setRecordSerializer(records)
        .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
        .setTransactionalIdPrefix("accounts")
        .setProperty("transaction.timeout.ms", "900000")
        .build();
    var env = StreamExecutionEnvironment.createLocalEnvironment(c);
    env.fromSequence(1, Long.parseLong(args[1])).map(new Accounts()).sinkTo(sink);
    env.execute();
    System.exit(0);
  }

  /** Returns an account. Two of each thousand violate a constraint. */
  @Override
  public String map(Long id) throws InterruptedException {
    Thread.sleep(1); // so that the job spans several checkpoints
    written++;
    var mail = id % 1000 == 100 ? "taken" : "mail" + id;
    var team = id % 1000 == 600 ? 2 : 1;
    return "{\"id\": %d, \"mail\": \"%s\", \"team\": %d}".formatted(id, mail, team);
  }

  @Override
  public void notifyCheckpointComplete(long checkpoint) {
    if (written > 1000 && !ANNOUNCED.getAndSet(true)) {
      System.out.println("running");
    } else if (written > 5000 && !FAILED.getAndSet(true)) {
      System.out.println("failing");
      throw new IllegalStateException("the job fails on purpose");
    }
  }
}
