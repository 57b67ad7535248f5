// Load from the unmodified Java client against any broker.
//
//   Bench NAMESRV threads TOPIC BYTES THREADS
//   Bench NAMESRV sdk SEND_TOPIC FULL_TOPIC COUNT SECONDS_PER_CASE
//
// The first form reads a number from each line of its input, and makes blocking sends for so many seconds.
// The second has the cases of sdk_load.cpp: one thread, 64 in flight, and a new group that reads COUNT messages of a topic
// that holds them; each after a run of the same kind that is not reported.
//
// Prints a line of JSON after each case.
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.lang.management.ManagementFactory;
import java.util.Arrays;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

public class Bench {
    private static String namesrv;
    private static int seconds;

    private static double cpu() { return ((com.sun.management.OperatingSystemMXBean) ManagementFactory.getOperatingSystemMXBean()).getProcessCpuTime() / 1e9; }

    private static void say(String format, Object... args) {
        System.out.println(String.format(java.util.Locale.ROOT, format, args));
        System.out.flush();
    }

    private static double at(long[] sorted, double q) { return sorted.length == 0 ? 0 : sorted[(int) Math.min(sorted.length - 1, sorted.length * q)] / 1e3; }

    private static byte[] body(int size) {
        byte[] body = new byte[size];
        Arrays.fill(body, (byte) 'x');
        return body;
    }

    private static void send(DefaultMQProducer producer, String topic, long number, byte[] body) {
        try {
            SendStatus status = producer.send(new Message(topic, "TagA", "k" + number, body)).getSendStatus();
            if (status != SendStatus.SEND_OK) throw new IllegalStateException(status.name());
        } catch (Exception e) {
            e.printStackTrace();
            System.exit(1);
        }
    }

    private static void threads(DefaultMQProducer producer, String topic, int size, int threads, double length) throws Exception {
        byte[] body = new byte[size];
        new java.util.Random(1).nextBytes(body);
        AtomicLong next = new AtomicLong();
        long begin = System.nanoTime(), end = begin + (long) (length * 1e9);
        Thread[] pool = new Thread[threads];
        for (int t = 0; t < threads; t++) {
            pool[t] = new Thread(() -> {
                while (System.nanoTime() < end) send(producer, topic, next.getAndIncrement(), body);
            });
            pool[t].start();
        }
        for (Thread t : pool) t.join();
        say("{\"count\":%d,\"seconds\":%f}", next.get(), (System.nanoTime() - begin) / 1e9);
    }

    /** One message after another. */
    private static void sync(DefaultMQProducer producer, String topic, int size, int length, boolean report) {
        byte[] body = body(size);
        long[] took = new long[1 << 16];
        int n = 0;
        double cpu0 = cpu();
        long begin = System.nanoTime(), end = begin + length * 1_000_000_000L;
        for (long t0 = begin; t0 < end; t0 = System.nanoTime()) {
            send(producer, topic, n, body);
            if (n == took.length) took = Arrays.copyOf(took, 2 * n);
            took[n++] = System.nanoTime() - t0;
        }
        double elapsed = (System.nanoTime() - begin) / 1e9, used = cpu() - cpu0;
        long[] sorted = Arrays.stream(took, 0, n).sorted().toArray();
        if (report) say("{\"case\":\"sync\",\"count\":%d,\"per_second\":%.0f,\"p50_us\":%.0f,\"p99_us\":%.0f,\"client_cpu\":%.2f}", n, n / elapsed, at(sorted, 0.5), at(sorted, 0.99), used);
    }

    /** So many in flight all the time: each callback sends the next one. */
    private static void async(DefaultMQProducer producer, String topic, int size, int inFlight, int length, boolean report) throws Exception {
        byte[] body = body(size);
        AtomicLong done = new AtomicLong();
        CountDownLatch left = new CountDownLatch(inFlight);
        double cpu0 = cpu();
        long begin = System.nanoTime(), end = begin + length * 1_000_000_000L;
        SendCallback next = new SendCallback() {
            @Override public void onSuccess(SendResult r) {
                done.incrementAndGet();
                if (System.nanoTime() >= end) { left.countDown(); return; }
                try { producer.send(new Message(topic, "TagA", "k" + done.get(), body), this); } catch (Exception e) { onException(e); }
            }
            @Override public void onException(Throwable e) { e.printStackTrace(); System.exit(1); }
        };
        for (int i = 0; i < inFlight; i++) producer.send(new Message(topic, "TagA", "k" + i, body), next);
        left.await();
        if (report) say("{\"case\":\"async\",\"count\":%d,\"per_second\":%.0f,\"client_cpu\":%.3f}", done.get(), done.get() / ((System.nanoTime() - begin) / 1e9), cpu() - cpu0);
    }

    /** A new group reads so many messages; what counts begins after the first tenth. */
    private static void consume(String topic, long count, int batch, boolean report) throws Exception {
        AtomicLong got = new AtomicLong(), bytes = new AtomicLong();
        long warm = count / 10;
        double[] cpus = new double[2];
        long[] times = new long[2];
        CountDownLatch done = new CountDownLatch(1);
        DefaultMQPushConsumer c = new DefaultMQPushConsumer("bench-consume-" + System.currentTimeMillis());
        c.setNamesrvAddr(namesrv);
        c.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        c.setConsumeMessageBatchMaxSize(batch);
        c.subscribe(topic, "*");
        c.registerMessageListener((MessageListenerConcurrently) (ms, x) -> {
            long some = 0, n = ms.size();
            for (MessageExt m : ms) some += m.getBody().length;
            long before = got.getAndAdd(n);
            if (before >= warm) bytes.addAndGet(some);
            else if (before + n >= warm) { cpus[0] = cpu(); times[0] = System.nanoTime(); }
            if (before < count && before + n >= count) { cpus[1] = cpu(); times[1] = System.nanoTime(); done.countDown(); }
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        c.start();
        if (!done.await(300, TimeUnit.SECONDS)) throw new IllegalStateException("only " + got.get() + " messages came");
        double elapsed = (times[1] - times[0]) / 1e9;
        if (report) say("{\"case\":\"consume\",\"count\":%d,\"per_second\":%.0f,\"mb_per_second\":%.1f,\"batch\":%d,\"client_cpu\":%.3f}", count - warm, (count - warm) / elapsed, bytes.get() / elapsed / 1e6, batch, cpus[1] - cpus[0]);
        c.shutdown();
    }

    private static void sdk(DefaultMQProducer producer, String topic, String full, long count) throws Exception {
        // On two busy cores the JIT compiler needs long, and its CPU time would count as the client's.
        async(producer, topic, 128, 64, 6 * seconds, false);
        async(producer, topic, 128, 64, seconds, true);
        sync(producer, topic, 128, 2 * seconds, false);
        sync(producer, topic, 128, seconds, true);
        consume(full, count, 1, false);
        consume(full, count, 1, true);
        consume(full, count, 32, true);
    }

    public static void main(String[] args) throws Exception {
        namesrv = args[0];
        DefaultMQProducer producer = new DefaultMQProducer("bench-producer");
        producer.setNamesrvAddr(namesrv);
        producer.setSendMsgTimeout(5000);
        producer.start();
        if (args[1].equals("sdk")) {
            seconds = Integer.parseInt(args[5]);
            sdk(producer, args[2], args[3], Long.parseLong(args[4]));
        } else {
            BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
            for (String line; (line = input.readLine()) != null;) threads(producer, args[2], Integer.parseInt(args[3]), Integer.parseInt(args[4]), Double.parseDouble(line));
        }
        System.exit(0);
    }
}
