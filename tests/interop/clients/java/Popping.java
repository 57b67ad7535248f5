// Push consumers of the unmodified Java client 5.x that leave the assignment of queues to the broker.
// Each --member is GROUP:KIND, with KIND concurrent, single (pops one message at a time), hash (by CONSISTENT_HASH),
// config (by CONFIG without queues) or orderly.
// A message with the property "fail" fails at its first delivery. Further: --namesrv, --topic, --sql.
import java.util.ArrayList;
import java.util.List;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.MessageSelector;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueByConfig;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueConsistentHash;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;

public class Popping {
    private static String sql;

    /** Whether the message is done. */
    private static boolean tell(String group, int member, MessageExt m) {
        Scenario.line("{\"group\":" + Scenario.quote(group) + ",\"member\":" + member + ",\"topic\":" + Scenario.quote(m.getTopic()) + ",\"body\":" + Scenario.quote(new String(m.getBody()))
            + ",\"queueId\":" + m.getQueueId() + ",\"reconsumeTimes\":" + m.getReconsumeTimes() + ",\"popped\":" + (m.getProperty("POP_CK") != null) + "}");
        return m.getUserProperty("fail") == null || m.getReconsumeTimes() > 0;
    }

    /** Only the 5.x client has these settings. */
    private static void start(String namesrv, String topic, String group, String kind, int member) throws Exception {
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(group);
        DefaultMQPushConsumer.class.getMethod("setClientRebalance", boolean.class).invoke(consumer, false);
        DefaultMQPushConsumer.class.getMethod("setPopInvisibleTime", long.class).invoke(consumer, 300_000L);
        if (kind.equals("single")) DefaultMQPushConsumer.class.getMethod("setPopBatchNums", int.class).invoke(consumer, 1);
        if (kind.equals("hash")) consumer.setAllocateMessageQueueStrategy(new AllocateMessageQueueConsistentHash() {
            @Override public List<MessageQueue> allocate(String g, String self, List<MessageQueue> queues, List<String> members) {
                return new ArrayList<>(); // so whatever it consumes, the broker has assigned
            }
        });
        if (kind.equals("config")) consumer.setAllocateMessageQueueStrategy(new AllocateMessageQueueByConfig());
        consumer.setPollNameServerInterval(2000);
        consumer.setInstanceName("member-" + member);
        consumer.setNamesrvAddr(namesrv);
        consumer.setMqClientApiTimeout(15000);
        consumer.setConsumeThreadMin(4);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        if (sql == null) consumer.subscribe(topic, "*");
        else consumer.subscribe(topic, MessageSelector.bySql(sql));
        if (kind.equals("orderly")) {
            consumer.registerMessageListener((MessageListenerOrderly) (ms, context) -> {
                tell(group, member, ms.get(0));
                return ConsumeOrderlyStatus.SUCCESS;
            });
        } else {
            consumer.registerMessageListener((MessageListenerConcurrently) (ms, context) ->
                tell(group, member, ms.get(0)) ? ConsumeConcurrentlyStatus.CONSUME_SUCCESS : ConsumeConcurrentlyStatus.RECONSUME_LATER);
        }
        consumer.start();
    }

    public static void main(String[] args) throws Exception {
        String namesrv = null, topic = null;
        List<String> members = new ArrayList<>();
        for (int i = 1; i + 1 < args.length; i += 2) {
            if (args[i].equals("--namesrv")) namesrv = args[i + 1];
            if (args[i].equals("--topic")) topic = args[i + 1];
            if (args[i].equals("--sql")) sql = args[i + 1];
            if (args[i].equals("--member")) members.add(args[i + 1]);
        }
        for (int i = 0; i < members.size(); i++) start(namesrv, topic, members.get(i).split(":")[0], members.get(i).split(":")[1], i);
        Scenario.line("{\"event\":\"started\"}");
        Thread.sleep(600_000);
        System.exit(0);
    }
}
