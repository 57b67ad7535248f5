// A table of messages, and one message in full.
import { call } from "./api.js";
import * as f from "./format.js";
import { copy, download, reporting } from "./take_away.js";
import { check, empty, facts, fill, h, inside, link, modal, mono, notice, Table } from "./ui.js";

/** Of each body in a list; the rest is fetched when the message is opened. */
export const LISTED_BODY_BYTES = 2048;

const shortened = (text, length) => (text.length > length ? `${text.slice(0, length)}…` : text);

/** JSON indented; token by token, because parsing it would round large numbers. */
function indented(text) {
  try {
    if (typeof JSON.parse(text) !== "object") return text;
  } catch {
    return text;
  }
  let depth = 0;
  const newline = () => `\n${"  ".repeat(Math.min(depth, 20))}`;
  return text.replace(/"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g, (token) => {
    if (token === "{" || token === "[") return (++depth, token + newline());
    if (token === "}" || token === "]") return (--depth, newline() + token);
    return token === "," ? token + newline() : token === ":" ? ": " : token.trim();
  });
}

/** A list has only the beginning of a long body. */
async function whole(m) {
  if (!m.body_cut) return m;
  const { message } = await call("messages/get", { broker: m.broker, offset_id: m.offset_id });
  if (message.id !== m.id) throw new Error("the broker no longer has this message");
  if (message.body_cut) throw new Error("the body is too large for the console; use tenon peek");
  return message;
}

function bodyButtons(m) {
  const save = async () => {
    const { body, body_hex: hex } = await whole(m);
    const byte = (_, i) => Number.parseInt(hex.slice(2 * i, 2 * i + 2), 16);
    download(`${m.id}.${body === undefined ? "bin" : "txt"}`, body ?? new Uint8Array(hex.length / 2).map(byte));
    return "";
  };
  const toClipboard = async () => {
    const { body, body_hex: hex } = await whole(m);
    await copy(body ?? hex);
    return "Copied";
  };
  return [reporting(m.body === undefined ? "Copy as hex" : "Copy", toClipboard), reporting("Download", save)];
}

/** The beginning of a body, for one line. */
export const bodyLine = (m, text = m.body) =>
  m.body === undefined ? h("span.muted", "binary") : mono(text.slice(0, 300));

export function showMessage(m) {
  const plain = m.body ?? m.body_hex.slice(0, 8192).replace(/../g, "$& ").replace(/.{48}/g, "$&\n");
  const pretty = m.body === undefined ? plain : indented(plain);
  const body = h("pre", pretty);
  const asStored = check(
    "As stored",
    h("input", { onchange: (event) => fill(body, event.target.checked ? plain : pretty) }),
  );
  const cut = m.body_cut || m.body_hex?.length > 8192;
  const { UNIQ_KEY: _, ...properties } = m.properties;
  const dialog = modal(
    "dialog.large",
    h(
      "div.stack",
      h(
        "div.bar",
        h(
          "h2",
          m.due_ms
            ? `${m.sent_to} on ${m.broker}, due ${f.time(m.due_ms)}`
            : `${m.topic} on ${m.broker}, queue ${m.queue_id}, offset ${m.queue_offset}`,
        ),
        h("span.end", link("Where is it now?", "trace", { key: m.offset_id })),
        h("button", { onclick: () => dialog.close(), autofocus: true }, "Close"),
      ),
      facts([
        ["Message id", mono(m.id)],
        ["Offset id", mono(m.offset_id)],
        ["Stored", f.exactTime(m.store_ms)],
        ["Sent", `${f.exactTime(m.born_ms)} from ${m.born_host}`],
        ...((m.attempts ?? m.reconsume_times) > 0
          ? [["Failed attempts", f.count(m.attempts ?? m.reconsume_times)]]
          : []),
        ...Object.entries(properties).map(([name, value]) => [mono(name), mono(value)]),
      ]),
      h(
        "div.bar",
        h("b", "Body"),
        h(
          "span.muted",
          f.bytes(m.body_bytes),
          m.body_compressed ? ", compressed" : m.body === undefined && ", binary",
          cut && "; only the beginning is shown",
        ),
        h("div.bar.end", pretty !== plain && asStored, bodyButtons(m)),
      ),
      body,
    ),
  );
}

/** Messages of `topic` in a table. `before` and `after` are columns around those that all have. */
export class MessageList {
  messages = [];
  #foot = h("div");
  #round = 0;

  constructor(
    topic,
    {
      first = [],
      time = { title: "Stored", value: (m) => m.store_ms, show: f.exactTime },
      before = [],
      after = [],
      whenEmpty,
    },
  ) {
    const open = async (m) => {
      const place = { topic, broker: m.broker, queue_id: m.queue_id, offset: m.queue_offset, limit: 1 };
      const longer = topic && m.body_cut && (await call("messages/browse", place).catch(() => null))?.messages[0];
      showMessage(longer?.offset_id === m.offset_id ? longer : m);
    };
    this.table = new Table(
      [
        ...first,
        time,
        ...before,
        { title: "Tag", value: (m) => m.tag, show: (text) => shortened(text, 30) },
        { title: "Keys", value: (m) => m.keys, show: (text) => shortened(text, 40) },
        {
          title: "Body",
          value: (m) => m.match ?? m.body ?? "",
          show: (text, m) => bodyLine(m, text),
          rest: true,
        },
        ...after,
      ],
      { whenEmpty, open, keyOf: (m) => `${m.broker} ${m.offset_id} ${m.queue_offset}` },
    );
    this.whenEmpty = whenEmpty;
    this.element = h("section.card", { hidden: true }, this.table.element, this.#foot);
  }

  show(messages, ...foot) {
    this.messages = messages;
    this.element.hidden = false;
    this.table.show(messages);
    this.#foot.replaceChildren(...foot);
  }

  /** Shows the first page, and a button for each next one. fetchPage(cursor) gives {messages, cursor, more}. */
  async load(fetchPage, earlier = [], cursor = undefined, searchedBefore = 0) {
    const mine = ++this.#round;
    const page = await fetchPage(cursor);
    if (mine !== this.#round) return null;
    const messages = [...earlier, ...page.messages];
    const searched = searchedBefore + (page.searched ?? 0);
    const next = () =>
      this.load(fetchPage, messages, page.cursor, searched).catch((error) =>
        this.#foot.append(inside(notice("bad", error.message))),
      );
    this.table.whenEmpty = page.more ? "None so far; one search reads for two seconds at most." : this.whenEmpty;
    // Those of the first page are named above it. The cursor keeps the place of each.
    const lost = cursor ? page.missing : [];
    const more = page.more || lost.length > 0;
    const foot = [
      searched > 0 &&
        `${f.plural(searched, "message")} searched${more || page.missing.length > 0 ? " so far" : ", up to the end"}. `,
      ...lost.map(({ broker, error }) => h("span.bad", `${broker} is missing: ${error}. `)),
      more && h("button", { onclick: next }, "Load more"),
    ];
    this.show(messages, ...(foot.some(Boolean) ? [empty(foot)] : []));
    return page;
  }
}
