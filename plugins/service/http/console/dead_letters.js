// The groups that have dead letters, and those of one group.
import { call } from "./api.js";
import { action, askChange } from "./change.js";
import * as f from "./format.js";
import { listPage } from "./list.js";
import { LISTED_BODY_BYTES, MessageList } from "./message_list.js";
import { badge, check, fill, h, heading, link, shares, topicLink } from "./ui.js";

const TONES = { pending: "warn", resent: "good" };
const placeOf = ({ broker, queue_id, queue_offset }) => ({ broker, queue_id, queue_offset });

function deadLettersOf(group) {
  const chosen = new Set();
  let state = null;
  const ask = (verb, which) =>
    askChange({
      title: `${f.sentence(verb)} dead letters of ${group}`,
      fields: verb === "resend" && h("p.muted", "They keep their ids, and their attempts are counted anew."),
      label: f.sentence(verb),
      danger: verb === "discard",
      name: `dead-letters/${verb}`,
      args: () => ({ group, ...which }),
      done: (count) => `${f.plural(count, "dead letter")} ${verb === "resend" ? "resent" : "discarded"}.`,
    });
  // All are those that this page has counted, not those that die meanwhile.
  const inBulk = (verb) =>
    action(`${f.sentence(verb)} ${chosen.size > 0 ? `${chosen.size} selected` : "all pending"}`, () =>
      ask(
        verb,
        chosen.size > 0
          ? { letters: [...chosen].map((place) => JSON.parse(place)) }
          : { all: true, until_ms: state.now_ms },
      ),
    );
  const [summary, bulk] = [h("span.muted"), h("div.bar.end")];
  const showBulk = () => fill(bulk, state.pending > 0 && [inBulk("resend"), inBulk("discard")]);
  const box = (m) =>
    h("input", {
      type: "checkbox",
      ariaLabel: "Select",
      onclick(event) {
        event.stopPropagation();
        chosen[event.target.checked ? "add" : "delete"](JSON.stringify(placeOf(m)));
        showBulk();
      },
    });
  const single = (m) =>
    m.state === "pending"
      ? ["resend", "discard"].map((verb) => [action(f.sentence(verb), () => ask(verb, { letters: [placeOf(m)] })), " "])
      : [
          badge(m.state, TONES[m.state]),
          " ",
          action(m.state === "resent" ? "Resend again" : "Resend", () =>
            ask("resend", { letters: [placeOf(m)], again: true }),
          ),
        ];
  const list = new MessageList(`%DLQ%${group}`, {
    first: [{ title: "", value: (m) => m, show: (m) => m.state === "pending" && box(m), fixed: true }],
    before: [
      { title: "Topic", value: (m) => m.properties.RETRY_TOPIC ?? "", show: topicLink },
      { title: "Attempts", value: (m) => m.attempts, number: true },
    ],
    after: [{ title: "", value: (m) => m, show: single, fixed: true }],
    whenEmpty: "No dead letters to show.",
  });
  const withDone = h("input", { name: "with_done", onchange: () => dispatchEvent(new Event("changed")) });

  async function refresh() {
    const page = await list.load((cursor) =>
      call("dead-letters/list", { group, with_done: withDone.checked, body_bytes: LISTED_BODY_BYTES, cursor }),
    );
    if (!page) return null;
    state = page;
    chosen.clear();
    list.element.querySelectorAll("input").forEach((input) => (input.checked = false));
    fill(
      summary,
      `${f.partial(state.pending, state.missing)} pending, ${f.count(state.kept - state.pending)} dealt with`,
    );
    showBulk();
    return state;
  }
  const bar = h("div.bar", summary, check("Also show resent and discarded ones", withDone), bulk);
  return {
    content: [
      heading(`Dead letters of ${group}`, link("Show the consumer group", "groups", { group })),
      bar,
      list.element,
    ],
    refresh,
    once: true,
  };
}

export function deadLettersPage(params) {
  if (params.get("group")) return deadLettersOf(params.get("group"));
  let missing = [];
  return listPage({
    title: "Dead letters",
    noun: "group",
    name: "groups/list",
    args: { having: "dead_letters_kept", system: true },
    columns: [
      {
        title: "Consumer group",
        sort: "name",
        value: (g) => g.group,
        show: (group) => link(group, "dead-letters", { group }),
        rest: true,
      },
      {
        title: "Pending",
        sort: "dead_letters",
        value: (g) => g.dead_letters,
        show: (n) => f.partial(n, missing),
        number: true,
      },
      { title: "By broker", value: (g) => g.brokers, show: (all) => shares(all, (b) => b.dead_letters, missing) },
      { title: "Dealt with", value: (g) => g.dead_letters_kept - g.dead_letters, number: true },
    ],
    sortBy: "Pending",
    whenEmpty: "No dead letters to show.",
    rows: (response) => (({ missing } = response), response.groups),
  });
}
