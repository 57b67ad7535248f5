// An application of an early Java client: Early run --namesrv HOST:PORT. For release 3, the build renames the packages.
import static java.nio.charset.StandardCharsets.UTF_8;

import org.apache.rocketmq.client.consumer.*;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.message.*;

public class Early {
  static void say(String key, Object value) {
    System.out.writeBytes(("{\"" + key + "\":\"" + value + "\"}\n").getBytes(UTF_8));
  }

  static String body(Message m) {
    return new String(m.getBody(), UTF_8);
  }

  static Message message(String topic, String body, String tag) {
    Message m = new Message(topic, tag, "k1", body.getBytes(UTF_8));
    m.putUserProperty("city", "\u676d\u5dde");
    return m;
  }

  static DefaultMQPushConsumer consumer(String namesrv, String group, String topic, String tags) throws Exception {
    DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(group);
    consumer.setNamesrvAddr(namesrv);
    consumer.subscribe(topic, tags);
    return consumer;
  }

  public static void main(String[] args) throws Exception {
    String namesrv = args[2];
    DefaultMQProducer producer = new DefaultMQProducer("Shop");
    producer.setNamesrvAddr(namesrv);
    producer.setSendMsgTimeout(60000);
    producer.start();
    producer.send(message("Orders", "unwanted", "open"));
    for (String body : new String[] {"sync", "large".repeat(2000), "retried"}) producer.send(message("Orders", body, "paid"));
    producer.sendOneway(message("Orders", "one way", "paid"));
    Message delayed = message("Orders", "delayed", "paid");
    delayed.setDelayTimeLevel(1);
    producer.send(delayed);
    MessageQueue queue = producer.fetchPublishMessageQueues("Steps").get(1);
    for (int step = 0; step < 5; step++) producer.send(message("Steps", "" + step, "paid"), queue);

    DefaultMQPushConsumer orders = consumer(namesrv, "Billing", "Orders", "paid");
    orders.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
      MessageExt m = messages.get(0);
      context.setDelayLevelWhenNextConsume(1);
      if (body(m).equals("retried") && m.getReconsumeTimes() == 0) return ConsumeConcurrentlyStatus.RECONSUME_LATER;
      say("order", String.join("|", body(m), m.getTags(), m.getKeys(), m.getUserProperty("city")));
      return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
    });
    orders.start();
    DefaultMQPushConsumer steps = consumer(namesrv, "Shipping", "Steps", "*");
    steps.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
      say("step", body(messages.get(0)));
      return ConsumeOrderlyStatus.SUCCESS;
    });
    steps.start();
    DefaultMQPullConsumer puller = new DefaultMQPullConsumer("Audit");
    puller.setNamesrvAddr(namesrv);
    puller.start();
    for (MessageExt m : puller.pull(queue, "*", 0, 32).getMsgFoundList()) say("pulled", body(m));
  }
}
