// The plug-ins that run in a broker: what each is for, its options, and what it reports about itself.
import * as f from "./format.js";
import { tr } from "./language.js";
import { keyTable, nodePage } from "./node_page.js";
import { badge, facts, h, inside, mono, notice } from "./ui.js";

const SLOTS = new Map([
  ["storage", tr("storage")],
  ["storage_wrapper", tr("storage wrapper")],
  ["replication", tr("replication")],
  ["interceptor", tr("interceptor")],
  ["service", tr("service")],
  ["feature", tr("feature")],
  ["txn_check", tr("check-backs")],
  ["filter", tr("filter")],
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
      plugin.state === "outdated" && badge(tr("its file has changed"), "warn"),
      plugin.errors > 0 && badge(f.plural(plugin.errors, tr("failed call")), "warn"),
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
          others.length > 0 &&
            folded(tr("{0} at the default", f.plural(others.length, tr("option"))), keyTable(others)),
          folded(tr("File and status"), facts([[tr("File"), mono(plugin.file || tr("built in"))], ...status])),
        ),
      ),
    ),
  );
}

export const pluginsPage = (params) =>
  nodePage("plugins", tr("Plug-ins"), params, ({ plugins }) =>
    plugins.sort((a, b) => rank(a) - rank(b)).map(pluginCard),
  );
