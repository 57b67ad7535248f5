// The load of load.h from Kafka's Java client, which stays up between runs so that it is warm.
//
//   KafkaLoad SERVERS
//
// Each line of the input is a command with tabs between its words, and gets one line of JSON:
//
//   brokers
//   create TOPIC[,TOPIC...] PARTITIONS REPLICAS [SETTING=VALUE...]
//   delete TOPIC
//   in-sync TOPIC
//   setting TOPIC NAME
//   KIND TOPIC BODIES BYTES CODEC COUNT SECONDS RATE WINDOW BATCH_BYTES LINGER_MS     as in load.h
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.Collectors;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.TopicPartitionInfo;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.serialization.ByteBufferDeserializer;

public class KafkaLoad {
    private static final long TIMEOUT_NS = 60_000_000_000L;
    private static final int FIRST_MESSAGES = 64, PARTITIONS_A_REQUEST = 5000;
    private static final double LEAD_SECONDS = 0.05;

    private record Job(String kind, String topic, String bodies, int bytes, String codec, long count, double seconds, long rate, long window, int batchBytes, int lingerMs) {
        Job with(String kind, long count, double seconds, long rate) { return new Job(kind, topic, bodies, bytes, codec, count, seconds, rate, window, batchBytes, lingerMs); }
    }

    private static String servers;
    private static Admin admin;
    private static final Map<String, byte[][]> bodiesByFile = new HashMap<>();

    private static Map<String, Object> settings(Map<String, Object> more) {
        Map<String, Object> all = new HashMap<>(Map.of("bootstrap.servers", servers, "send.buffer.bytes", -1, "receive.buffer.bytes", -1));
        all.putAll(more);
        return all;
    }

    private static void fail(Throwable cause) {
        cause.printStackTrace();
        Runtime.getRuntime().halt(1);
    }

    private static void check(ByteBuffer body) {
        long sum = 0;
        body.order(ByteOrder.LITTLE_ENDIAN);
        for (int at = body.position(), end = body.limit(); at < end; at += Long.BYTES) sum += body.getLong(at);
        if ((sum >>> 1) % 7 != 0 || !body.hasRemaining()) throw new IllegalStateException("a body is damaged");
    }

    private static byte[][] bodies(Job job) throws IOException {
        if (!bodiesByFile.containsKey(job.bodies)) {
            byte[] all = Files.readAllBytes(Path.of(job.bodies));
            byte[][] bodies = new byte[all.length / job.bytes][];
            Arrays.setAll(bodies, i -> Arrays.copyOfRange(all, i * job.bytes, (i + 1) * job.bytes));
            bodiesByFile.put(job.bodies, bodies);
        }
        return bodiesByFile.get(job.bodies);
    }

    private static String result(long all, long count, long begin) { return "\"all\":" + all + ",\"count\":" + count + ",\"seconds\":" + (System.nanoTime() - begin) / 1e9; }

    /** Returns when every message is acknowledged. With a rate, tookNs gets the time of each from when it was due. */
    private static long produce(KafkaProducer<byte[], byte[]> producer, Job job, byte[][] bodies, long begin, long[] tookNs) {
        boolean keyed = !job.kind.equals("send");
        AtomicLong acks = new AtomicLong();
        long sent = 0;
        for (long allowed = 0; sent < job.count; sent++) {
            long number = sent, due = job.rate == 0 ? 0 : begin + (sent + 1) * 1_000_000_000L / job.rate;
            if (job.rate != 0) {
                while (System.nanoTime() < due) LockSupport.parkNanos(due - System.nanoTime());
            } else if (sent % 256 == 0 && System.nanoTime() - begin > job.seconds * 1e9) {
                break;
            }
            while (sent == allowed && sent == (allowed = acks.get() + job.window)) LockSupport.parkNanos(200_000);
            producer.send(new ProducerRecord<>(job.topic, keyed ? ("k" + sent).getBytes() : null, bodies[(int) (sent % bodies.length)]), (receipt, error) -> {
                if (error != null) fail(error);
                if (job.rate != 0) tookNs[(int) number] = System.nanoTime() - due;
                acks.incrementAndGet();
            });
        }
        producer.flush();
        while (acks.get() < sent) LockSupport.parkNanos(200_000);
        return sent;
    }

    private static KafkaConsumer<ByteBuffer, ByteBuffer> consumer(Job job) {
        var consumer = new KafkaConsumer<>(settings(Map.of("check.crcs", false, "fetch.max.wait.ms", 10, "max.poll.records", 8192,
                "auto.offset.reset", job.kind.equals("consume") ? "earliest" : "latest")), new ByteBufferDeserializer(), new ByteBufferDeserializer());
        consumer.assign(consumer.partitionsFor(job.topic).stream().map(p -> new TopicPartition(job.topic, p.partition())).toList());
        consumer.assignment().forEach(consumer::position);
        return consumer;
    }

    private static long drain(KafkaConsumer<ByteBuffer, ByteBuffer> consumer, AtomicLong wanted) {
        long got = 0;
        for (long last = System.nanoTime(); got < wanted.get();) {
            var records = consumer.poll(Duration.ofMillis(1));
            for (var record : records) check(record.value());
            got += records.count();
            if (!records.isEmpty()) last = System.nanoTime();
            else if (System.nanoTime() - last > TIMEOUT_NS) throw new IllegalStateException("no more messages after " + got);
        }
        return got;
    }

    private static String consume(Job job) {
        try (var consumer = consumer(job)) {
            long first = drain(consumer, new AtomicLong(1)), begin = System.nanoTime();
            long rest = drain(consumer, new AtomicLong(job.count - first));
            return result(first + rest, rest, begin);
        }
    }

    /** Returns when every message is acknowledged, and the consumer, if there is one, has read it. */
    private static long pass(KafkaProducer<byte[], byte[]> producer, KafkaConsumer<ByteBuffer, ByteBuffer> consumer, Job job, long begin, long[] tookNs) throws Exception {
        AtomicLong sent = new AtomicLong(Long.MAX_VALUE);
        Thread reader = new Thread(() -> drain(consumer, sent));
        if (consumer != null) reader.start();
        sent.set(produce(producer, job, bodies(job), begin, tookNs));
        reader.join();
        return sent.get();
    }

    private static String send(Job job) throws Exception {
        long[] tookNs = new long[job.rate == 0 ? 0 : (int) job.count];
        // The other systems do not suppress duplicates here either. The level is that of Tenon's SDK.
        try (var producer = new KafkaProducer<>(settings(Map.of("acks", "all", "enable.idempotence", false, "batch.size", job.batchBytes, "linger.ms", job.lingerMs,
                "compression.type", job.codec, "compression.zstd.level", 1, "buffer.memory", 128 << 20)), new ByteArraySerializer(), new ByteArraySerializer())) {
            long first = pass(producer, null, job.with("keyed", FIRST_MESSAGES, 60, 0), System.nanoTime(), null);
            try (var consumer = job.kind.equals("relay") ? consumer(job) : null) {
                Job lead = job.with(job.kind, job.rate == 0 ? job.count : (long) (LEAD_SECONDS * job.rate), LEAD_SECONDS, job.rate);
                long led = pass(producer, consumer, lead, System.nanoTime(), tookNs), begin = System.nanoTime();
                long sent = pass(producer, consumer, job, begin, tookNs);
                String result = result(first + led + sent, sent, begin);
                Arrays.sort(tookNs);
                return job.rate == 0 ? result : result + ",\"p50_us\":" + tookNs[tookNs.length / 2] / 1000 + ",\"p99_us\":" + tookNs[(int) (tookNs.length * 0.99)] / 1000;
            }
        }
    }

    private static List<TopicPartitionInfo> partitions(String topic) throws Exception {
        return admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions();
    }

    private static String setting(String topic, String name) throws Exception {
        var resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
        return admin.describeConfigs(List.of(resource)).all().get().get(resource).get(name).value();
    }

    /** Returns when the leaders have made the logs. */
    private static String create(List<String> topics, int partitions, short replicas, Map<String, String> settings) throws Exception {
        int made = Math.min(partitions, PARTITIONS_A_REQUEST);
        admin.createTopics(topics.stream().map(topic -> new NewTopic(topic, Math.min(partitions, PARTITIONS_A_REQUEST), replicas).configs(settings)).toList()).all().get();
        while (made < partitions) {
            made = Math.min(partitions, made + PARTITIONS_A_REQUEST);
            for (String topic : topics) admin.createPartitions(Map.of(topic, NewPartitions.increaseTo(made))).all().get();
        }
        Map<TopicPartition, OffsetSpec> ends = new HashMap<>();
        for (String topic : topics) {
            for (int i = 0; i < partitions; i++) ends.put(new TopicPartition(topic, i), OffsetSpec.latest());
        }
        while (admin.listOffsets(ends).all().toCompletionStage().handle((offsets, error) -> error != null).toCompletableFuture().get()) Thread.sleep(200);
        return "";
    }

    private static String carryOut(String[] words) throws Exception {
        return switch (words[0]) {
            case "brokers" -> "\"brokers\":" + admin.describeCluster().nodes().get().size();
            case "create" -> create(List.of(words[1].split(",")), Integer.parseInt(words[2]), Short.parseShort(words[3]),
                    Arrays.stream(words).skip(4).map(word -> word.split("=")).collect(Collectors.toMap(pair -> pair[0], pair -> pair[1])));
            case "delete" -> admin.deleteTopics(List.of(words[1])).all().thenApply(nothing -> "").get();
            case "in-sync" -> "\"fewest\":" + partitions(words[1]).stream().mapToInt(p -> p.isr().size()).min().orElseThrow();
            case "setting" -> "\"value\":\"" + setting(words[1], words[2]) + "\"";
            default -> {
                Job job = new Job(words[0], words[1], words[2], Integer.parseInt(words[3]), words[4], Long.parseLong(words[5]), Double.parseDouble(words[6]),
                        Long.parseLong(words[7]), Long.parseLong(words[8]), Integer.parseInt(words[9]), Integer.parseInt(words[10]));
                yield job.kind.equals("consume") ? consume(job) : send(job);
            }
        };
    }

    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> fail(error));
        servers = args[0];
        admin = Admin.create(settings(Map.of()));
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null;) System.out.println("{" + carryOut(line.split("\t")) + "}");
    }
}
