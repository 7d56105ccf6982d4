import java.io.BufferedOutputStream;
import java.io.IOException;
import java.lang.management.ManagementFactory;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.regex.Pattern;
import javax.management.ObjectName;
import javax.management.OperationsException;
import org.apache.flink.api.common.serialization.BulkWriter;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.file.sink.FileSink;
import org.apache.flink.core.fs.FSDataOutputStream;
import org.apache.flink.core.fs.FileSystem;
import org.apache.flink.core.fs.FileSystemFactory;
import org.apache.flink.core.fs.Path;
import org.apache.flink.core.fs.local.LocalDataOutputStream;
import org.apache.flink.core.fs.local.LocalFileSystem;
import org.apache.flink.core.plugin.PluginManager;
import org.apache.flink.runtime.execution.ExecutionState;
import org.apache.flink.runtime.executiongraph.AccessExecutionGraph;
import org.apache.flink.runtime.jobgraph.JobGraph;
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
 * Runs a job for each line of standard input. A line has the mode, the output directory, table
 * definitions and a query, separated by tabs. Each reply is a line with a number, and -1 reports
 * that the job failed.
 *
 * <p>In mode "files", the reply is the duration in milliseconds. Mode "kafka" has three replies: 0
 * when the job is waiting for events, the Unix time of its final checkpoint in milliseconds, and
 * the number of events that it has read.
 */
public class Flink {
  /** Matches the name of a task that reads a table. */
  static final Pattern SOURCE = Pattern.compile("Source: (\\w+)");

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
    var durable = new Configuration(c);
    durable.setString("execution.checkpointing.dir", "synced://" + dir + "/checkpoints");
    FileSystem.initialize(c, new SyncedPlugin());
    var cluster = new MiniCluster(new MiniClusterConfiguration.Builder()
        .setConfiguration(c).setCommonBindAddress("127.0.0.1").setNumSlotsPerTaskManager(2).build());
    cluster.start();
    for (var in = new Scanner(System.in); in.hasNextLine(); ) {
      try {
        var fields = in.nextLine().split("\t");
        if (fields[0].equals("kafka")) {
          runKafka(cluster, plan(durable, fields));
        } else {
          runFiles(cluster, plan(c, fields));
        }
      } catch (Exception e) {
        e.printStackTrace();
        System.out.println(-1);
      }
    }
  }

  static JobGraph plan(Configuration c, String[] fields) {
    var env = new StreamExecutionEnvironment(c);
    var tables = StreamTableEnvironment.create(env);
    tables.createTemporarySystemFunction("side_name", SideName.class);
    for (int i = 2; i < fields.length - 1; i++) {
      tables.executeSql(fields[i]);
    }
    BulkWriter.Factory<Row> format = file -> new Changelog(new BufferedOutputStream(file, 1 << 16));
    var query = tables.sqlQuery(fields[fields.length - 1]);
    tables.toChangelogStream(query, Schema.derived(), ChangelogMode.upsert(false))
        .sinkTo(FileSink.forBulkFormat(new Path(fields[1]), format).build());
    return env.getStreamGraph().getJobGraph();
  }

  static void runFiles(MiniCluster cluster, JobGraph plan) throws Exception {
    var job = cluster.executeJobBlocking(plan).getJobID();
    long running = 0;
    long finished = 0;
    for (var task : cluster.getArchivedExecutionGraph(job).get().getAllExecutionVertices()) {
      running = Math.max(running, task.getStateTimestamp(ExecutionState.RUNNING));
      finished = Math.max(finished, task.getStateTimestamp(ExecutionState.FINISHED));
    }
    System.out.println(finished - running);
  }

  static void runKafka(MiniCluster cluster, JobGraph plan) throws Exception {
    var job = cluster.submitJob(plan).get().getJobID();
    var result = cluster.requestJobResult(job);
    while (!ready(cluster.getExecutionGraph(job).get())) {
      if (result.isDone()) {
        result.get().toJobExecutionResult(Flink.class.getClassLoader()); // throws the cause
        throw new IllegalStateException("the job ended before its first event");
      }
      Thread.sleep(50);
    }
    System.out.println(0);
    result.get().toJobExecutionResult(Flink.class.getClassLoader());
    var graph = cluster.getArchivedExecutionGraph(job).get();
    var checkpoint = graph.getCheckpointStatsSnapshot().getHistory().getLatestCompletedCheckpoint();
    System.out.println(checkpoint.getLatestAckTimestamp());
    System.out.println(eventsRead(graph));
  }

  /** Reports whether all tasks are running and each reader has had a reply to a fetch request. */
  static boolean ready(AccessExecutionGraph graph) throws Exception {
    int readers = 0;
    for (var task : graph.getAllExecutionVertices()) {
      if (task.getExecutionState() != ExecutionState.RUNNING) {
        return false;
      }
      if (SOURCE.matcher(task.getTaskNameWithSubtaskIndex()).lookingAt()) {
        readers++;
      }
    }
    int fetching = 0;
    var beans = ManagementFactory.getPlatformMBeanServer();
    var consumers = new ObjectName("kafka.consumer:type=consumer-fetch-manager-metrics,client-id=*");
    for (var consumer : beans.queryNames(consumers, null)) {
      try {
        fetching += (double) beans.getAttribute(consumer, "fetch-total") > 0 ? 1 : 0;
      } catch (OperationsException e) {
        return false; // the consumer is still registering its metrics
      }
    }
    return readers > 0 && fetching == readers;
  }

  /** Counts the events of all tables. If several sources read a table, the lowest count applies. */
  static long eventsRead(AccessExecutionGraph graph) {
    var tables = new HashMap<String, Long>();
    for (var vertex : graph.getVerticesTopologically()) {
      var source = SOURCE.matcher(vertex.getName());
      if (source.lookingAt()) {
        long events = 0;
        for (var task : vertex.getTaskVertices()) {
          events += task.getCurrentExecutionAttempt().getIOMetrics().getNumRecordsIn();
        }
        tables.merge(source.group(1), events, Math::min);
      }
    }
    return tables.values().stream().mapToLong(Long::longValue).sum();
  }

  /** Provides SyncedFiles under the scheme "synced". */
  static class SyncedPlugin implements PluginManager, FileSystemFactory {
    @Override
    public <P> Iterator<P> load(Class<P> service) {
      return List.of(service.cast(this)).iterator();
    }

    @Override
    public String getScheme() {
      return "synced";
    }

    @Override
    public FileSystem create(URI uri) {
      return new SyncedFiles();
    }
  }

  /** Syncs a file when it is closed. Flink leaves the state of a local checkpoint in the page cache. */
  static class SyncedFiles extends LocalFileSystem {
    @Override
    public FSDataOutputStream create(Path path, WriteMode mode) throws IOException {
      mkdirs(path.getParent());
      return new LocalDataOutputStream(pathToFile(path)) {
        private boolean closed;

        @Override
        public void close() throws IOException {
          if (!closed) {
            closed = true;
            flush();
            sync();
          }
          super.close();
        }
      };
    }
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
