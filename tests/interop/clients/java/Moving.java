// The unmodified Java client on either side of a move to another cluster. Actions: produce, consume. Options: --namesrv,
// --topic, --stop (a file; it leaves cleanly when that exists), --first (the number of its first message), --timers.
import java.nio.file.Files;
import java.nio.file.Paths;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.client.producer.selector.SelectMessageQueueByHash;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;

public class Moving {
    private static final Map<String, String> OPTIONS = new HashMap<>();

    private static String body(Message m) { return new String(m.getBody()); }

    private static boolean stopped() { return Files.exists(Paths.get(OPTIONS.get("stop"))); }

    private static DefaultMQPushConsumer consumer(String topic) throws Exception {
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(topic + "Readers");
        consumer.setNamesrvAddr(OPTIONS.get("namesrv"));
        consumer.setPollNameServerInterval(500);
        consumer.setHeartbeatBrokerInterval(1000);
        consumer.setMqClientApiTimeout(15000);
        consumer.setAwaitTerminationMillisWhenShutdown(10000);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_LAST_OFFSET); // so that a lost offset loses messages
        consumer.subscribe(topic, "*");
        return consumer;
    }

    private static void consume(String topic) throws Exception {
        DefaultMQPushConsumer concurrent = consumer(topic), orderly = consumer(topic + "Ordered");
        concurrent.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            if (body(messages.get(0)).startsWith("failing") && messages.get(0).getReconsumeTimes() < 2) {
                context.setDelayLevelWhenNextConsume(2);
                return ConsumeConcurrentlyStatus.RECONSUME_LATER;
            }
            Scenario.line("{\"got\":\"" + body(messages.get(0)) + "\"}");
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        orderly.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
            Scenario.line("{\"got\":\"" + body(messages.get(0)) + "\"}");
            return ConsumeOrderlyStatus.SUCCESS;
        });
        concurrent.start();
        orderly.start();
        while (!stopped()) Thread.sleep(50);
        concurrent.shutdown();
        orderly.shutdown();
    }

    private static void report(Message m, Callable<SendResult> send) {
        boolean ok = false;
        try {
            ok = send.call().getSendStatus() == SendStatus.SEND_OK;
        } catch (Exception e) {
            System.err.println(body(m) + ": " + e);
        }
        Scenario.line("{\"sent\":\"" + body(m) + "\",\"ok\":" + ok + "}");
    }

    private static Message message(String topic, String kind, int n) { return new Message(topic, (kind + "-" + n).getBytes()); }

    private static void produce(String topic) throws Exception {
        DefaultMQProducer producer = new DefaultMQProducer(topic + "Writers");
        producer.setNamesrvAddr(OPTIONS.get("namesrv"));
        producer.setPollNameServerInterval(500);
        producer.setSendMsgTimeout(15000);
        producer.setRetryTimesWhenSendFailed(0);
        producer.start();
        for (int n = Integer.parseInt(OPTIONS.get("first")); !stopped(); n++) {
            Message delayed = message(topic, "delayed", n), scheduled = message(topic, "scheduled", n), ordered = message(topic + "Ordered", "ordered", n);
            delayed.setDelayTimeLevel(1 + n % 3);
            if (OPTIONS.containsKey("timers")) scheduled.getProperties().put("TIMER_DELAY_SEC", n % 2 == 0 ? "2" : "25");
            for (Message m : List.of(message(topic, "plain", n), message(topic, "failing", n), delayed, scheduled)) report(m, () -> producer.send(m));
            List<Message> batch = List.of(message(topic, "batch", n), message(topic, "batchmate", n));
            report(batch.get(1), () -> producer.send(batch));
            Integer key = n % 4;
            report(ordered, () -> producer.send(ordered, new SelectMessageQueueByHash(), key));
            Thread.sleep(100);
        }
        producer.shutdown();
    }

    public static void main(String[] args) throws Exception {
        for (int i = 1; i + 1 < args.length; i += 2) OPTIONS.put(args[i].replaceFirst("^--", ""), args[i + 1]);
        if (args[0].equals("produce")) produce(OPTIONS.get("topic"));
        else consume(OPTIONS.get("topic"));
        System.exit(0);
    }
}
