// The messages that wait for their time, and their recall.
import { call } from "./api.js";
import { action, askChange } from "./change.js";
import * as f from "./format.js";
import { MessageList } from "./message_list.js";
import { topicInput } from "./messages.js";
import { badge, card, field, fill, go, groupLink, h, heading, inside, notice, select, topicLink } from "./ui.js";

const STATES = [
  ["", "All"],
  ["scheduled", "Scheduled"],
  ["delayed", "With a delay level"],
  ["retry_waiting", "Retries"],
];
export const NO_RECALL = "Retries and messages with a delay level cannot be recalled.";

export const recallButton = (message) =>
  action("Recall", () =>
    askChange({
      title: "Recall a scheduled message",
      fields: h("p.muted", "It will never be delivered. This cannot be undone."),
      label: "Recall",
      danger: true,
      name: "messages/recall",
      args: () => ({ key: message.offset_id, broker: message.broker }),
      done: () => "The message is recalled.",
    }),
  );

function recallCell(m) {
  if (m.state !== "scheduled") return h("span.muted", { title: NO_RECALL }, "no recall");
  const title = /^[^ ]+$/.test(m.properties.UNIQ_KEY ?? "")
    ? `Set recall_message = true in [timer] of ${m.broker}.`
    : "Its producer gave it no id, or one with a blank.";
  return Object.assign(recallButton(m), !m.recallable && { disabled: true, title });
}

const kind = (state, m) =>
  m.group
    ? [badge("retry", "warn"), " ", groupLink(m.group)]
    : badge(state === "delayed" ? `level ${m.queue_id + 1}` : state, "info");

export function waitingPage(params) {
  const asked = Object.fromEntries(["topic", "state", "broker"].map((name) => [name, params.get(name) ?? ""]));
  const [topic, names] = topicInput(asked.topic);
  const state = select("state", STATES, asked.state);
  const broker = h("input", { name: "broker", value: asked.broker, placeholder: "all", size: 8 });
  topic.placeholder = "any";
  const onsubmit = (event) => {
    event.preventDefault();
    go("waiting", { topic: topic.value.trim(), state: state.value, broker: broker.value.trim() });
  };
  const form = h(
    "form.bar",
    { onsubmit },
    field("Topic", topic),
    names,
    field("Kind", state),
    field("Broker", broker),
    h("button.primary", "Show"),
  );
  const about = h(
    "div.muted.small",
    `The soonest first. ${NO_RECALL} The retries of POP and gRPC consumers are not listed; they are part of their consumer group's lag.`,
  );
  const list = new MessageList(null, {
    time: { title: "Due", value: (m) => m.due_ms, show: f.time },
    before: [
      { title: "Topic", value: (m) => m.sent_to, show: topicLink },
      { title: "Kind", value: (m) => m.state, show: kind },
      { title: "Broker", value: (m) => m.broker },
    ],
    after: [{ title: "", value: (m) => m, show: recallCell, fixed: true }],
    whenEmpty: "No such message waits.",
  });
  const notes = h("div.stack");
  let withheld = 0;

  async function fetchPage(cursor) {
    const page = await call("messages/waiting", { ...asked, cursor }).catch((error) => {
      if (error.status === 403 && asked.topic === "") error.message = "this account may not read all topics; name one";
      throw error;
    });
    withheld = (cursor ? withheld : 0) + page.withheld;
    fill(notes, withheld > 0 && notice("warn", `${f.plural(withheld, "message")} left out: not permitted.`));
    return page;
  }
  return {
    content: [heading("Waiting messages"), card(null, inside(h("div.stack", form, about))), notes, list.element],
    refresh: () => list.load(fetchPage),
    once: true,
  };
}
