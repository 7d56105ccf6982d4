import java.io.BufferedOutputStream;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.Map;
import java.util.Scanner;
import org.apache.flink.api.common.serialization.BulkWriter;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.file.sink.FileSink;
import org.apache.flink.core.fs.Path;
import org.apache.flink.runtime.execution.ExecutionState;
import org.apache.flink.runtime.minicluster.MiniCluster;
import org.apache.flink.runtime.minicluster.MiniClusterConfiguration;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.table.api.Schema;
import org.apache.flink.table.api.bridge.java.StreamTableEnvironment;
import org.apache.flink.table.connector.ChangelogMode;
import org.apache.flink.table.functions.FunctionContext;
import org.apache.flink.table.functions.ScalarFunction;
import org.apache.flink.types.Row;

/**
 * Runs a job for each line of standard input and prints its duration in milliseconds, or -1 if it
 * fails. A line has the output directory, table definitions and a query, separated by tabs.
 */
public class Flink {
  public static void main(String[] args) {
    try {
      serve(args[0]);
      System.exit(0);
    } catch (Throwable e) {
      e.printStackTrace();
      System.exit(1);
    }
  }

  static void serve(String dir) throws Exception {
    var c = new Configuration();
    for (var key : new String[] {"rest.address", "rest.bind-address", "jobmanager.rpc.address",
        "jobmanager.bind-host", "taskmanager.host", "taskmanager.bind-host"}) {
      c.setString(key, "127.0.0.1");
    }
    c.setString("rest.bind-port", "0");
    c.setString("security.delegation.tokens.enabled", "false");
    c.setString("heartbeat.timeout", "10min");
    c.setString("parallelism.default", "2");
    c.setString("pipeline.object-reuse", "true");
    c.setString("restart-strategy.type", "none");
    c.setString("taskmanager.memory.managed.size", "3g");
    c.setString("execution.checkpointing.dir", "file://" + dir + "/checkpoints");
    // The settings that the Nexmark project recommends.
    c.setString("state.backend.type", "rocksdb");
    c.setString("execution.checkpointing.incremental", "true");
    c.setString("execution.checkpointing.interval", "180s");
    c.setString("execution.checkpointing.mode", "EXACTLY_ONCE");
    c.setString("execution.state-recovery.from-local", "true");
    c.setString("table.exec.mini-batch.enabled", "true");
    c.setString("table.exec.mini-batch.allow-latency", "2s");
    c.setString("table.exec.mini-batch.size", "50000");
    c.setString("table.optimizer.distinct-agg.split.enabled", "true");
    var cluster = new MiniCluster(new MiniClusterConfiguration.Builder()
        .setConfiguration(c).setCommonBindAddress("127.0.0.1").setNumSlotsPerTaskManager(2).build());
    cluster.start();
    for (var in = new Scanner(System.in); in.hasNextLine(); ) {
      try {
        System.out.println(run(cluster, c, in.nextLine().split("\t")));
      } catch (Exception e) {
        e.printStackTrace();
        System.out.println(-1);
      }
    }
  }

  static long run(MiniCluster cluster, Configuration c, String[] fields) throws Exception {
    var env = new StreamExecutionEnvironment(c);
    var tables = StreamTableEnvironment.create(env);
    tables.createTemporarySystemFunction("side_name", SideName.class);
    for (int i = 1; i < fields.length - 1; i++) {
      tables.executeSql(fields[i]);
    }
    BulkWriter.Factory<Row> format = file -> new Changelog(new BufferedOutputStream(file, 1 << 16));
    var query = tables.sqlQuery(fields[fields.length - 1]);
    tables.toChangelogStream(query, Schema.derived(), ChangelogMode.upsert(false))
        .sinkTo(FileSink.forBulkFormat(new Path(fields[0]), format).build());
    var job = cluster.executeJobBlocking(env.getStreamGraph().getJobGraph()).getJobID();
    long running = 0;
    long finished = 0;
    for (var task : cluster.getArchivedExecutionGraph(job).get().getAllExecutionVertices()) {
      running = Math.max(running, task.getStateTimestamp(ExecutionState.RUNNING));
      finished = Math.max(finished, task.getStateTimestamp(ExecutionState.FINISHED));
    }
    return finished - running;
  }

  /** Writes a line for each change. A row format would make a system call for each. */
  record Changelog(BufferedOutputStream out) implements BulkWriter<Row> {
    @Override
    public void addElement(Row row) throws IOException {
      var line = new StringBuilder(256).append(row.getKind().shortString());
      for (int i = 0; i < row.getArity(); i++) {
        line.append(',').append(row.getField(i));
      }
      out.write(line.append('\n').toString().getBytes(StandardCharsets.UTF_8));
    }

    @Override
    public void flush() throws IOException {
      out.flush();
    }

    @Override
    public void finish() throws IOException {
      flush();
    }
  }

  /** The side input of q13. The file connector does not support lookup joins. */
  public static class SideName extends ScalarFunction {
    private final Map<Long, String> names = new HashMap<>();

    @Override
    public void open(FunctionContext context) {
      for (long id = 0; id < 10_000; id++) {
        names.put(id, Long.toString(id));
      }
    }

    public String eval(Long id) {
      return names.get(id);
    }
  }
}
