// The list of topics, and one topic with its queues and groups.
import { call, presence, Rates } from "./api.js";
import { action, askChange, askForm } from "./change.js";
import { Charts, pair, Plot } from "./charts.js";
import * as f from "./format.js";
import { listPage } from "./list.js";
import { liteTopics } from "./lite_topics.js";
import { retentionCard } from "./retention.js";
import {
  badge,
  card,
  check,
  empty,
  field,
  fill,
  go,
  groupLink,
  h,
  heading,
  link,
  notice,
  select,
  shares,
  Table,
  tile,
  topicLink,
} from "./ui.js";

const PERMISSIONS = [6, 4, 2, 0].map((perm) => [String(perm), f.permission(perm)]);
const TYPES = ["normal", "fifo", "delay", "transaction", "priority", "lite", "mixed"].map((type) => [type]);
const isTyped = (type) => type !== "" && type !== "unspecified";

export function sendButton(topic) {
  return action("Send a test message", () => {
    const [tag, keys] = [h("input", { name: "tag" }), h("input", { name: "keys" })];
    const body = h("textarea.mono", { name: "body", rows: 6, required: true, autofocus: true });
    const fields = [
      field("Body", body),
      h("div.row", field("Tag (optional)", tag), field("Keys, separated by blanks (optional)", keys)),
    ];
    async function submit() {
      const sent = await call("messages/send", {
        topic,
        tag: tag.value.trim(),
        keys: keys.value.trim(),
        body: body.value,
      });
      return `Stored on ${sent.broker} in queue ${sent.queue_id} at offset ${sent.queue_offset}${sent.warnings.map((w) => `, but ${w}`)}.`;
    }
    askForm({ title: `Send to ${topic}`, fields, label: "Send", submit });
  });
}

/** Only what differs from `now` is sent, so that brokers keep the settings in which they differ. */
function askSettings(topic, now) {
  const name = h("input", { name: "topic", required: true });
  const queues = h("input", {
    name: "queues",
    type: "number",
    min: 1,
    max: 1024,
    required: true,
    value: now?.write_queues ?? 8,
  });
  const permission = select("permission", PERMISSIONS, String((now?.permission ?? 6) & 6));
  const type = select("type", [...(isTyped(now?.type ?? "") ? [] : [["", "not set"]]), ...TYPES], now?.type);
  const retention = h("input", { name: "retention", placeholder: now ? "unchanged" : "broker" });
  const size = h("input", { name: "retention_size", placeholder: now ? "unchanged" : "none" });
  const compact = h("input", { name: "compact" });
  const first = new Map([queues, permission, type].map((input) => [input, input.value]));
  const changed = (input, convert) => (now && first.get(input) === input.value ? undefined : convert(input.value));
  const named = () => topic ?? name.value.trim();
  askChange({
    title: topic ? `Settings of ${topic}` : "Create a topic",
    fields: [
      !topic && field("Name", name),
      h(
        "div.row",
        field("Queues on each broker", queues),
        field("Permission", permission),
        field("Message type", type),
      ),
      field("Retention: 30m, 12h, 400d, or broker", retention),
      field("Size in the archive: 50GiB, or none", size),
      check("Compact a new topic: keep the last message of each key", compact),
    ],
    label: topic ? "Change" : "Create",
    name: "topics/set",
    args: () => ({
      topic: named(),
      queues: changed(queues, Number),
      permission: changed(permission, Number),
      type: changed(type, String),
      retention: retention.value.trim() || undefined,
      retention_size: size.value.trim() || undefined,
      compact: compact.checked || undefined,
    }),
    done: () => `Topic ${named()} is ${topic ? "changed" : "created"}.`,
    after: () => go("topics", { topic: named() }),
  });
}

/** Asking for the same number of queues again closes those that are drained. */
function drainingNotice(topic, { broker, read_queues: readable, write_queues: queues }) {
  const close = () =>
    askChange({
      title: `Close the drained queues of ${topic}`,
      label: "Close them",
      name: "topics/set",
      args: () => ({ topic, broker, queues }),
      done: (_, { warnings }) => (warnings.length > 0 ? "No queue is closed." : "The drained queues are closed."),
    });
  return notice(
    "warn",
    h(
      "div.bar",
      h(
        "span",
        h("b", broker),
        ` is draining ${f.plural(readable - queues, "queue")}: no new messages, but consumer groups still read what is there.`,
      ),
      h("span.end", action("Close if drained", close)),
    ),
  );
}

function topicList() {
  const rates = new Rates();
  let missing = [];
  const partial = (n) => f.partial(n, missing);
  const title = (name, t) => [
    topicLink(name),
    " ",
    isTyped(t.type) && t.type !== "normal" && badge(t.type),
    " ",
    (t.permission & 6) !== 6 && badge(f.permission(t.permission), "warn"),
  ];
  return listPage({
    title: "Topics",
    noun: "topic",
    name: "topics/list",
    system: "System, retry and dead-letter topics",
    actions: action("Create a topic", () => askSettings(null, null)),
    columns: [
      { title: "Topic", sort: "name", value: (t) => t.topic, show: title, rest: true },
      { title: "Messages by broker", value: (t) => t.brokers, show: (all) => shares(all, (b) => b.messages, missing) },
      { title: "Queues", sort: "queues", value: (t) => t.queues, show: partial, number: true },
      { title: "Messages", sort: "messages", value: (t) => t.messages, show: partial, number: true },
      { title: "In/s", value: (t) => t.inRate, show: f.rate, number: true },
      { title: "Out/s", value: (t) => t.outRate, show: f.rate, number: true },
      { title: "Lag", sort: "lag", value: (t) => t.lag, show: partial, number: true },
    ],
    sortBy: "Topic",
    whenEmpty: "No topics to show.",
    rows(response) {
      ({ missing } = response);
      const rate = (t, key) => rates.update(`${key} ${presence(response)} ${t.topic}`, t[key], response.now_ms);
      return response.topics.map((t) => ({ ...t, inRate: rate(t, "in"), outRate: rate(t, "out") }));
    },
  });
}

function topicDetail(topic) {
  const rates = new Rates();
  const [alerts, tiles, more] = [h("div.stack"), h("div.tiles"), h("div")];
  let state = null;
  const isDraining = (q) => q.queue_id >= state.brokers.find((b) => b.broker === q.broker)?.write_queues;
  const queues = new Table(
    [
      { title: "Broker", value: (q) => q.broker },
      {
        title: "Queue",
        value: (q) => q.queue_id,
        show: (queue, q) => [
          link(`Queue ${queue}`, "messages", { topic, broker: q.broker, queue }),
          isDraining(q) && [" ", badge("draining", "warn")],
        ],
      },
      { title: "Messages", value: (q) => q.max_offset - q.min_offset, number: true },
      { title: "First offset", value: (q) => q.min_offset, number: true },
      { title: "Next offset", value: (q) => q.max_offset, number: true },
      { title: "In/s", value: (q) => q.rate, show: f.rate, number: true },
      { title: "Last message", value: (q) => q.last_store_ms, show: f.time, number: true },
    ],
    { whenEmpty: "This topic has no queues." },
  );
  const groups = new Table(
    [
      { title: "Consumer group", value: (g) => g.group, show: groupLink, rest: true },
      {
        title: "Lag",
        value: (g) => g.lag,
        show: (n) => (n === null ? "not permitted" : f.partial(n, state.missing)),
        number: true,
      },
    ],
    { whenEmpty: "No consumer group reads it.", sortBy: "Lag" },
  );
  const charts = new Charts("topics/history", { topic }, [
    new Plot("Messages per second", { in: "in", out: "out" }),
    new Plot("Consumer lag", { lag: "messages" }),
  ]);
  const retention = retentionCard();
  const lites = liteTopics(topic);
  const data = h(
    "div.stack",
    { hidden: true },
    alerts,
    tiles,
    !topic.startsWith("%") && [charts.bar, pair(...charts.plots)],
    card("Consumer groups", groups.element, more),
    lites.element,
    card("Queues", queues.element),
    retention.element,
  );
  const remove = () =>
    askChange({
      title: `Delete the topic ${topic}`,
      label: "Delete",
      danger: true,
      name: "topics/delete",
      args: () => ({ topic }),
      done: () => `Topic ${topic} is deleted.`,
      after: () => go("topics", {}),
    });
  const changes = h(
    "div.bar",
    { hidden: true },
    sendButton(topic),
    action("Settings", () => askSettings(topic, state.brokers[0])),
    action("Delete", remove),
  );

  async function refresh() {
    state = await call("topics/get", { topic });
    const { brokers, missing, now_ms: now } = state;
    const held = (rows) => f.sum(rows, (q) => q.max_offset - q.min_offset);
    const last = Math.max(0, ...state.queues.map((q) => q.last_store_ms));
    const distinct = (text) => [...new Set(brokers.map(text))].join(" / ");
    data.hidden = changes.hidden = false;
    fill(
      alerts,
      brokers.filter((b) => b.read_queues > b.write_queues && b.write_queues > 0).map((b) => drainingNotice(topic, b)),
    );
    fill(
      tiles,
      tile(
        "Messages",
        f.partial(held(state.queues), missing),
        shares(brokers, (b) => held(state.queues.filter((q) => q.broker === b.broker)), missing),
      ),
      tile(
        "Messages in/s",
        f.rate(
          rates.update(
            presence(state),
            f.sum(state.queues, (q) => q.max_offset),
            now,
          ),
        ),
        last > 0 && `last one ${f.duration(Math.max(now - last, 0) / 1000)} ago`,
      ),
      tile(
        "Queues",
        f.partial(state.queues.length, missing),
        shares(brokers, (b) => b.read_queues, missing),
      ),
      tile(
        "Permission",
        distinct((b) => f.permission(b.permission)),
        distinct(
          (b) =>
            (isTyped(b.type) ? `${b.type} messages` : "any type of message") +
            (b.keeps_batches ? ", batches as one record" : ""),
        ),
      ),
    );
    queues.show(
      state.queues.map((q) => ({ ...q, rate: rates.update(`${q.broker}/${q.queue_id}`, q.max_offset, now) })),
    );
    groups.whenEmpty = state.group_count === null ? "Not permitted." : "No consumer group reads it.";
    retention.show(state.retention);
    groups.show(state.groups);
    fill(
      more,
      state.group_count > state.groups.length &&
        empty(`The first ${state.groups.length} of ${f.count(state.group_count)} by name.`),
    );
    if (charts.bar.isConnected) await charts.refresh(now);
    await lites.refresh(state);
    return state;
  }
  return {
    content: [
      heading(
        topic,
        link("Browse messages", "messages", { topic }),
        link("Waiting messages", "waiting", { topic }),
        changes,
      ),
      data,
    ],
    refresh,
    leave: () => charts.leave(),
  };
}

export const topicsPage = (params) => (params.get("topic") ? topicDetail(params.get("topic")) : topicList());
