// An application of Camel's RocketMQ component: Routes run --namesrv HOST:PORT.
import org.apache.camel.ProducerTemplate;
import org.apache.camel.builder.RouteBuilder;
import org.apache.camel.impl.DefaultCamelContext;

public class Routes {
  static void say(String key, String value) {
    System.out.println("{\"" + key + "\":\"" + value + "\"}");
  }

  public static void main(String[] args) throws Exception {
    String namesrv = "?namesrvAddr=" + args[2];
    DefaultCamelContext camel = new DefaultCamelContext();
    camel.addRoutes(new RouteBuilder() {
      @Override
      public void configure() {
        from("rocketmq:Orders" + namesrv + "&consumerGroup=Billing&subscribeTags=paid")
            .setBody(simple("billed ${bodyAs(String)}"))
            .to("rocketmq:Steps" + namesrv + "&producerGroup=Biller&waitForSendResult=true");
        from("rocketmq:Steps" + namesrv + "&consumerGroup=Shipping").process(e -> say("step", e.getIn().getBody(String.class)));
      }
    });
    camel.start();
    ProducerTemplate template = camel.createProducerTemplate();
    for (String tag : new String[] {"open", "paid"}) {
      String orders = "rocketmq:Orders" + namesrv + "&waitForSendResult=true&producerGroup=Shop_" + tag + "&sendTag=" + tag;
      for (int i = 0; i < 5; i++) template.sendBody(orders, tag + " " + i);
    }
    Thread.currentThread().join();
  }
}
