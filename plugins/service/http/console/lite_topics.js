// The lite topics on the page of their parent, and where a consumer group stands in each.
import { call } from "./api.js";
import { action, askChange } from "./change.js";
import * as f from "./format.js";
import { tr } from "./language.js";
import { card, check, empty, field, fill, h, inside, notice, select, Table } from "./ui.js";

function askReset(lite) {
  const to = select("to", [
    ["start", tr("The start: consume all messages again")],
    ["end", tr("The end: skip all waiting messages")],
  ]);
  askChange({
    title: tr("Reset {0} on the lite topic {1}", lite.group, lite.lite_topic),
    fields: field(tr("Reset to"), to),
    label: tr("Reset"),
    name: "groups/reset",
    args: () => ({ ...lite, to: to.value }),
    done: () => tr("The offset of {0} on {1} is reset.", lite.group, lite.lite_topic),
  });
}

const askSkip = (lite, offset) =>
  askChange({
    title: tr("Skip a message for {0}", lite.group),
    label: tr("Skip"),
    danger: true,
    name: "groups/skip",
    args: () => ({ ...lite, offset }),
    done: () => tr("Offset {0} is skipped.", offset),
  });

const askDelete = (topic, name) =>
  askChange({
    title: tr("Delete the lite topic {0}", name),
    label: tr("Delete"),
    danger: true,
    name: "lite-topics/delete",
    args: () => ({ topic, lite_topics: [name] }),
    done: () => tr("Lite topic {0} is deleted.", name),
  });

/** refresh() takes the response of topics/get. The element is empty unless the topic has the type lite. */
export function liteTopics(topic) {
  const onchange = () => dispatchEvent(new Event("changed"));
  const from = h("input", { name: "lite_from", onchange });
  const group = h("select", { name: "lite_group", onchange }, h("option", { value: "" }, tr("any")));
  const waiting = h("input", { name: "lite_waiting", onchange });
  const named = (row) => ({ topic, group: group.value, broker: row.broker, lite_topic: row.lite_topic });
  const changes = (row) =>
    row.lag === undefined
      ? action(tr("Delete"), () => askDelete(topic, row.lite_topic))
      : [
          action(tr("Move"), () => askReset(named(row))),
          " ",
          row.lag > 0 && action(tr("Skip one"), () => askSkip(named(row), row.next_offset)),
        ];
  const table = new Table(
    [
      { title: tr("Lite topic"), value: (row) => row.lite_topic },
      { title: tr("Broker"), value: (row) => row.broker },
      {
        title: tr("Subscribers"),
        value: (row) => f.visible(row.subscribers.map((s) => `${s.group}: ${s.client_id}`).join(", ")),
        rest: true,
      },
      { title: tr("Messages"), value: (row) => row.max_offset - row.min_offset, number: true },
      { title: tr("Lag"), value: (row) => row.lag ?? null, number: true },
      { title: tr("Last message"), value: (row) => row.last_store_ms, show: f.time, number: true },
      { title: "", value: (row) => row, show: changes, fixed: true },
    ],
    { whenEmpty: tr("No lite topics to show.") },
  );
  const [element, foot] = [h("div", { hidden: true }), h("div")];
  const filters = h(
    "div.bar",
    field(tr("From the name"), from),
    field(tr("Consumer group"), group),
    check(tr("Only with a lag"), waiting),
  );
  const content = card(tr("Lite topics"), inside(filters), table.element, foot);
  let page = null;
  const turn = () => {
    from.value = page.next;
    onchange();
  };

  async function refresh(state) {
    element.hidden = !state.brokers.some((b) => b.type === "lite");
    if (element.hidden) return;
    if (!content.isConnected) element.append(content);
    const known = [...group.options].map((option) => option.value);
    group.append(
      ...state.groups.filter((g) => !known.includes(g.group)).map((g) => h("option", { value: g.group }, g.group)),
    );
    waiting.disabled = !group.value;
    page = await call("lite-topics/list", {
      topic,
      group: group.value,
      from: from.value.trim(),
      waiting: waiting.checked && !waiting.disabled,
    }).catch((error) => error);
    table.element.hidden = page instanceof Error;
    if (table.element.hidden) {
      fill(foot, notice("bad", f.sentence(page.message)));
      return;
    }
    table.show(page.lite_topics);
    fill(
      foot,
      empty(
        tr("{0} of {1} ", f.count(page.lite_topics.length), f.partial(page.total, page.missing)),
        page.next && h("button", { onclick: turn }, tr("Next page")),
      ),
    );
  }
  return { element, refresh };
}
