import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Consumes in a group until killed, printing reads and commits: see doc.go. */
public class Judge {
    public static void main(String[] args) {
        Properties p = new Properties();
        p.put("bootstrap.servers", args[0]);
        p.put("group.id", args[2]);
        p.put("enable.auto.commit", "false");
        p.put("auto.offset.reset", "earliest");
        p.put("max.poll.records", "20");
        p.put("key.deserializer", StringDeserializer.class.getName());
        p.put("value.deserializer", StringDeserializer.class.getName());
        try (KafkaConsumer<String, String> consumer = new KafkaConsumer<>(p)) {
            consumer.subscribe(List.of(args[1]));
            boolean committed = true;
            while (true) {
                for (var r : consumer.poll(Duration.ofMillis(200))) {
                    say("record", r.partition(), r.offset(), r.key());
                    committed = false;
                }
                committed = committed || commit(consumer);
            }
        }
    }

    /** Commits the current position. A failed commit is retried after rejoining the group. */
    private static boolean commit(KafkaConsumer<String, String> consumer) {
        Map<TopicPartition, OffsetAndMetadata> next = new HashMap<>();
        try {
            for (TopicPartition at : consumer.assignment()) {
                next.put(at, new OffsetAndMetadata(consumer.position(at, Duration.ofSeconds(5))));
            }
            next.forEach((at, o) -> say("committing", at.partition(), o.offset(), ""));
            consumer.commitSync(Duration.ofSeconds(10));
        } catch (KafkaException e) {
            System.err.println(e);
            return false;
        }
        next.forEach((at, o) -> say("committed", at.partition(), o.offset(), ""));
        return !next.isEmpty();
    }

    private static void say(String what, int partition, long offset, String key) {
        System.out.println(what + " " + partition + " " + offset + " " + key);
        System.out.flush();
    }
}
