// Calls the unmodified gRPC client as the lines of the standard input say; tests/interop/lib/grpc_driver.py describes them.
"use strict";
const readline = require("node:readline");
const { setTimeout: sleep } = require("node:timers/promises");
const {
  ConsumeResult,
  FilterExpression,
  LitePushConsumerImpl,
  Producer,
  PushConsumer,
  SimpleConsumer,
} = require("rocketmq-client-nodejs");

const SQL = 2;
const RESOLUTIONS = { UNKNOWN: 0, COMMIT: 1, ROLLBACK: 2 };
const clients = new Map(),
  transactions = new Map(),
  received = [];

const print = (line) => console.log(JSON.stringify(line));

function describe(message) {
  return {
    receipt: received.push(message) - 1,
    id: message.messageId,
    topic: message.topic,
    body: message.body.toString("base64"),
    tag: message.tag,
    keys: message.keys,
    properties: Object.fromEntries(message.properties),
    attempt: message.deliveryAttempt,
    group: message.messageGroup,
    due: message.deliveryTimestamp?.getTime(),
    priority: message.priority,
    lite: message.liteTopic,
  };
}

function create(call) {
  const common = {
    endpoints: call.endpoints,
    namespace: "",
    requestTimeout: 30000,
    sslEnabled: call.tls,
    sessionCredentials: call.key && { accessKey: call.key, accessSecret: call.secret },
  };
  const subscriptions = new Map([
    [call.topic, call.sql ? new FilterExpression(call.sql, SQL) : new FilterExpression(call.filter)],
  ]);
  const consumer = { ...common, consumerGroup: call.group, subscriptions };
  const deliveries = new Map();
  const messageListener = {
    async consume(message) {
      print({ client: call.client, message: describe(message) });
      await sleep(1000 * Number(message.properties.get("hold") ?? 0));
      deliveries.set(message.messageId, (deliveries.get(message.messageId) ?? 0) + 1);
      return deliveries.get(message.messageId) > Number(message.properties.get("failures") ?? 0)
        ? ConsumeResult.SUCCESS
        : ConsumeResult.FAILURE;
    },
  };
  const checker = {
    async check(message) {
      print({ client: call.client, message: describe(message) });
      return RESOLUTIONS[message.properties.get("verdict")];
    },
  };
  return {
    producer: () => new Producer({ ...common, topic: call.topic, checker }),
    simple: () => new SimpleConsumer({ ...consumer, awaitDuration: 5000 }),
    push: () => new PushConsumer({ ...consumer, messageListener }),
    "lite-push": () => new LitePushConsumerImpl({ ...consumer, bindTopic: call.topic, messageListener }),
  }[call.kind]();
}

const operations = {
  async open(call) {
    const client = create(call);
    await client.startup();
    clients.set(call.client, client);
  },
  async send(call, producer) {
    const transaction = call.half ? producer.beginTransaction() : undefined;
    const receipt = await producer.send(
      {
        topic: call.topic,
        body: Buffer.from(call.body, "base64"),
        tag: call.tag,
        keys: call.keys,
        properties: new Map(Object.entries(call.properties)),
        messageGroup: call.group,
        deliveryTimestamp: call.due && new Date(call.due),
        priority: call.priority,
        liteTopic: call.lite,
      },
      transaction,
    );
    transactions.set(receipt.messageId, transaction);
    return { id: receipt.messageId, handle: receipt.recallHandle };
  },
  close: (_call, client) => client.shutdown(),
  commit: (call) => transactions.get(call.id).commit(),
  rollback: (call) => transactions.get(call.id).rollback(),
  recall: (call, producer) => producer.recallMessage(call.topic, call.handle),
  receive: async (call, consumer) => (await consumer.receive(call.count, call.seconds * 1000)).map(describe),
  ack: (call, consumer) => consumer.ack(received[call.receipt]),
  change: (call, consumer) => consumer.changeInvisibleDuration(received[call.receipt], call.seconds * 1000),
  subscribe: (call, consumer) => consumer.subscribeLite(call.lite),
  unsubscribe: (call, consumer) => consumer.unsubscribeLite(call.lite),
};

readline
  .createInterface({ input: process.stdin })
  .on("close", () => process.exit(0))
  .on("line", async (line) => {
    const call = JSON.parse(line);
    try {
      print({ call: call.call, result: (await operations[call.op](call, clients.get(call.client))) ?? true });
    } catch (error) {
      print({ call: call.call, error: `${error} ${error.code ?? ""} ${error.cause ?? ""} ${error.cause?.code ?? ""}` });
    }
  });
