// The plug-ins that run in a broker: what each is for, its options, and what it reports about itself.
import * as f from "./format.js";
import { keyTable, nodePage } from "./node_page.js";
import { badge, facts, h, inside, mono, notice } from "./ui.js";

const SLOTS = new Map([
  ["storage", "storage"],
  ["storage_wrapper", "storage wrapper"],
  ["replication", "replication"],
  ["interceptor", "interceptor"],
  ["service", "service"],
  ["feature", "feature"],
  ["txn_check", "check-backs"],
  ["filter", "filter"],
]);
const rank = ({ slot }) => (SLOTS.has(slot) ? [...SLOTS.keys()].indexOf(slot) : SLOTS.size);
const inWords = (name) => f.sentence(name.replace(/([a-z\d])([A-Z])|[_.]/g, "$1 $2").toLowerCase());
const folded = (summary, content) => h("details", h("summary", summary), content);

function pluginCard(plugin) {
  const [set, others] = [true, false].map((changed) => plugin.options.filter((o) => o.changed === changed));
  const { url, ...details } = plugin.details;
  const problems = Object.entries(details).filter(([name, text]) => /problem$/i.test(name) && text !== "");
  const status = Object.entries(details).map(([name, value]) => [inWords(name), mono(value)]);
  return h(
    "section.card",
    h(
      "header.bar",
      h("h2", plugin.id, h("span.muted", ` ${plugin.version}`)),
      plugin.state === "outdated" && badge("its file has changed", "warn"),
      plugin.errors > 0 && badge(f.plural(plugin.errors, "failed call"), "warn"),
      h("span.end", badge(SLOTS.get(plugin.slot) ?? plugin.slot)),
    ),
    inside(
      h(
        "div.stack",
        plugin.doc !== "" && h("span", f.sentence(plugin.doc), url && [" · ", mono(url)]),
        problems.map(([, text]) => notice("bad", text)),
        set.length > 0 && keyTable(set),
        h(
          "div",
          others.length > 0 && folded(`${f.plural(others.length, "option")} at the default`, keyTable(others)),
          folded("File and status", facts([["File", mono(plugin.file || "built in")], ...status])),
        ),
      ),
    ),
  );
}

export const pluginsPage = (params) =>
  nodePage("plugins", "Plug-ins", params, ({ plugins }) => plugins.sort((a, b) => rank(a) - rank(b)).map(pluginCard));
