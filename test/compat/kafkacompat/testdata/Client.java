import java.io.IOException;
import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.stream.Collectors;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Performs a task with Kafka's own client: see doc.go. */
public class Client {
    private static final int RECORDS = 100;

    private final String servers;
    private final String topic;
    private final Map<String, String> set;

    private Client(String[] args) {
        servers = args[1];
        topic = args[2];
        set = Arrays.stream(args).skip(3).map(a -> a.split("=", 2)).collect(Collectors.toMap(a -> a[0], a -> a[1]));
    }

    public static void main(String[] args) throws Exception {
        Client c = new Client(args);
        switch (args[0]) {
            case "produce" -> c.produce();
            case "consume" -> c.consume();
            case "group" -> c.group();
            case "lookup" -> c.lookup();
            case "admin" -> c.admin();
            case "transact" -> c.transact();
            default -> throw new IllegalArgumentException(args[0]);
        }
    }

    /** Returns the client settings: the address and the task's settings. Others use defaults. */
    private Properties settings(String... names) {
        Properties p = new Properties();
        p.put("bootstrap.servers", servers);
        for (int i = 0; i < names.length; i += 2) {
            if (set.containsKey(names[i])) {
                p.put(names[i + 1], set.get(names[i]));
            }
        }
        return p;
    }

    private ProducerRecord<String, String> record(String prefix, int i) {
        var r = new ProducerRecord<>(topic, prefix + "-" + i, "value-" + i + "-" + "x".repeat(100));
        r.headers().add("n", String.valueOf(i).getBytes());
        return r;
    }

    private void produce() throws Exception {
        Properties p = settings("codec", "compression.type", "acks", "acks", "idempotent", "enable.idempotence");
        try (var producer = new KafkaProducer<>(p, new StringSerializer(), new StringSerializer())) {
            var sent = new java.util.ArrayList<java.util.concurrent.Future<?>>();
            for (int i = 0; i < RECORDS; i++) {
                sent.add(producer.send(record("key", i)));
            }
            for (var s : sent) {
                s.get();
            }
        }
    }

    private static String text(String s) {
        return s == null ? "-" : '"' + s + '"';
    }

    private static void say(ConsumerRecord<String, String> r) {
        String header = "-";
        for (var h : r.headers()) {
            header = h.key() + "=" + new String(h.value());
        }
        System.out.println(String.join(" ", "record", String.valueOf(r.partition()), String.valueOf(r.offset()), String.valueOf(r.timestamp()),
                text(r.key()), text(r.value()), header));
        System.out.flush();
    }

    private void consume() {
        Properties p = settings();
        if ("committed".equals(set.get("isolation"))) {
            p.put("isolation.level", "read_committed");
        }
        try (var consumer = new KafkaConsumer<>(p, new StringDeserializer(), new StringDeserializer())) {
            var all = consumer.partitionsFor(topic).stream().map(i -> new TopicPartition(topic, i.partition())).toList();
            consumer.assign(all);
            consumer.seekToBeginning(all);
            for (int left = Integer.parseInt(set.get("count")); left > 0; ) {
                var records = consumer.poll(Duration.ofSeconds(1));
                records.forEach(Client::say);
                left -= records.count();
            }
        }
    }

    private void group() throws IOException {
        Properties p = settings("group", "group.id", "protocol", "group.protocol");
        p.put("auto.offset.reset", "earliest");
        boolean explicit = set.containsKey("commit");
        p.put("enable.auto.commit", String.valueOf(!explicit));
        try (var consumer = new KafkaConsumer<>(p, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic));
            while (open()) {
                var records = consumer.poll(Duration.ofMillis(100));
                records.forEach(Client::say);
                if (explicit && !records.isEmpty()) {
                    consumer.commitSync();
                }
            }
        }
    }

    /** Reports whether standard input is still open. A line arrives before it is closed. */
    private static boolean open() throws IOException {
        return System.in.available() == 0;
    }

    private void lookup() {
        try (var consumer = new KafkaConsumer<>(settings(), new StringDeserializer(), new StringDeserializer())) {
            var at = new TopicPartition(topic, 0);
            System.out.println("offset " + consumer.offsetsForTimes(Map.of(at, Long.parseLong(set.get("time")))).get(at).offset());
        }
    }

    private void admin() throws Exception {
        try (Admin a = Admin.create(settings())) {
            a.createTopics(List.of(new NewTopic(topic, 2, (short) 1).configs(Map.of("retention.ms", "3600000")))).all().get();
            a.createPartitions(Map.of(topic, NewPartitions.increaseTo(3))).all().get();
            eventually(a, 3);
            var resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
            var op = new AlterConfigOp(new ConfigEntry("retention.ms", "7200000"), AlterConfigOp.OpType.SET);
            a.incrementalAlterConfigs(Map.of(resource, List.of(op))).all().get();
            String value = a.describeConfigs(List.of(resource)).all().get().get(resource).get("retention.ms").value();
            if (!value.equals("7200000")) {
                throw new IllegalStateException("retention.ms is " + value);
            }
            a.deleteTopics(List.of(topic)).all().get();
            eventually(a, 0);
        }
    }

    /** Waits until the topic has the given number of partitions. */
    private void eventually(Admin a, int partitions) throws Exception {
        int got = -1;
        for (int i = 0; i < 100; i++) {
            got = 0;
            if (a.listTopics().names().get().contains(topic)) {
                got = new HashMap<>(a.describeTopics(List.of(topic)).allTopicNames().get()).get(topic).partitions().size();
            }
            if (got == partitions) {
                return;
            }
            Thread.sleep(100);
        }
        throw new IllegalStateException("the topic has " + got + " partitions and not " + partitions);
    }

    private void transact() {
        try (var producer = new KafkaProducer<>(settings("id", "transactional.id"), new StringSerializer(), new StringSerializer())) {
            producer.initTransactions();
            for (String end : List.of("committed", "aborted", "committed")) {
                producer.beginTransaction();
                for (int i = 0; i < 10; i++) {
                    producer.send(record(end, i));
                }
                producer.flush();
                if (end.equals("committed")) {
                    producer.commitTransaction();
                } else {
                    producer.abortTransaction();
                }
            }
        }
    }
}
