// A producer on the unmodified Spring starter: `Sender run --namesrv HOST:PORT`. It keeps sending to the topic Orders in
// four ways, through any failure. It prints each message that got SEND_OK, and each value of WAIT that it has sent.
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.client.hook.SendMessageContext;
import org.apache.rocketmq.client.hook.SendMessageHook;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.spring.core.RocketMQTemplate;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.messaging.support.MessageBuilder;

@EnableAutoConfiguration
public class Sender {
    private static final String TOPIC = "Orders";

    private interface Way { SendResult send(String text) throws Exception; }

    private static class WaitWatcher implements SendMessageHook {
        private final Set<String> seen = ConcurrentHashMap.newKeySet();

        public String hookName() { return "wait"; }
        public void sendMessageAfter(SendMessageContext context) {}
        public void sendMessageBefore(SendMessageContext context) {
            String value = String.valueOf(context.getMessage().getProperty("WAIT"));
            if (seen.add(value)) line("wait", value);
        }
    }

    private static synchronized void line(String key, Object value) {
        System.out.println("{\"" + key + "\":\"" + value + "\"}");
    }

    private static void keepSending(String name, Way way) {
        new Thread(() -> {
            for (int i = 0; ; i++) {
                try {
                    Thread.sleep(10);
                    if (way.send(name + " " + i).getSendStatus() == SendStatus.SEND_OK) line(name, name + " " + i);
                } catch (Exception e) {
                    line("error", e.getClass().getName());
                }
            }
        }).start();
    }

    private static SendResult withCallback(RocketMQTemplate template, String text) throws Exception {
        CompletableFuture<SendResult> sent = new CompletableFuture<>();
        template.asyncSend(TOPIC, text, new SendCallback() {
            public void onSuccess(SendResult result) { sent.complete(result); }
            public void onException(Throwable e) { sent.completeExceptionally(e); }
        });
        return sent.get();
    }

    public static void main(String[] args) {
        RocketMQTemplate template = SpringApplication.run(Sender.class, "--rocketmq.name-server=" + args[2],
            "--rocketmq.producer.group=SpringSender", "--rocketmq.producer.enable-msg-trace=false",
            "--spring.main.banner-mode=off", "--logging.level.root=off").getBean(RocketMQTemplate.class);
        template.getProducer().getDefaultMQProducerImpl().registerSendMessageHook(new WaitWatcher());
        keepSending("blocking", text -> template.syncSend(TOPIC, text));
        keepSending("callback", text -> withCallback(template, text));
        keepSending("ordered", text -> template.syncSendOrderly(TOPIC, text, "one key"));
        keepSending("batch", text -> template.syncSend(TOPIC, List.of(MessageBuilder.withPayload(text).build())));
    }
}
