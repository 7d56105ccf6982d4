import io.debezium.config.Configuration;
import io.debezium.relational.history.HistoryRecord;
import io.debezium.relational.history.SchemaHistoryListener;
import io.debezium.storage.kafka.history.KafkaSchemaHistory;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;

/** Stores a schema history like a Debezium connector, and prints what a second one recovers. */
public class History extends KafkaSchemaHistory {
    private static final List<String> STATEMENTS = List.of("CREATE TABLE t (id INT)", "ALTER TABLE t ADD v TEXT", "DROP TABLE t");

    public static void main(String[] args) throws Exception {
        Configuration config = Configuration.create()
                .with(BOOTSTRAP_SERVERS, args[0])
                .with(TOPIC, args[1])
                .with("schema.history.internal.name", "judge")
                .with("schema.history.internal.connector.class", "io.debezium.connector.postgresql.PostgresConnector")
                .with("schema.history.internal.connector.id", "judge")
                .build();
        History first = open(config);
        first.initializeStorage();
        first.checkStorageSettings();
        for (String statement : STATEMENTS) {
            first.record(Map.of("server", "judge"), Map.of("position", 1), "db", statement);
        }
        first.stop();

        History second = open(config);
        List<HistoryRecord> found = new ArrayList<>();
        second.recoverRecords(found::add);
        second.stop();
        found.forEach(r -> System.out.println(r.document().getString("ddl")));
    }

    private static History open(Configuration config) {
        History h = new History();
        h.configure(config, null, SchemaHistoryListener.NOOP, true);
        h.start();
        return h;
    }
}
