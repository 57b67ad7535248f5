// The strategies and settings with which a broker runs.
import { tr } from "./language.js";
import { keyTable, nodePage, plain } from "./node_page.js";
import { check, empty, fill, h, link, tile } from "./ui.js";

const FLUSH = { sync: tr("a send waits for the disk"), async: tr("a power cut loses the last sends") };

function strategyTiles({ flush, tls, settings, plugins, partial }) {
  const flushTile = tile(tr("Flush"), flush ?? "–", FLUSH[flush] ?? tr("not told"));
  if (partial) return flushTile;
  const inSlot = (slot) => plugins.filter((plugin) => plugin.slot === slot).map((plugin) => plugin.id);
  const setting = (name) => plain(settings.find(({ key }) => key === name).value);
  const [[storage], [replication]] = [inSlot("storage"), inSlot("replication")];
  const keepsUnconsumed = settings.some(
    ({ key, value }) => key === "retention.keep_unconsumed" && plain(value) === "true",
  );
  const lastWord = (id) => id.split(".").at(-1);
  return [
    tile(tr("Replication"), replication ? lastWord(replication) : tr("none"), replication ?? tr("a standalone broker")),
    flushTile,
    tile(tr("Storage"), lastWord(storage), storage),
    tile(
      tr("Retention"),
      tr("{0} h", setting("retention.file_reserved_hours")),
      keepsUnconsumed ? tr("unconsumed messages stay longer") : tr("consumed or not"),
    ),
    tile("TLS", tls, tr("on the ports for clients")),
  ];
}

function settingsCard({ node, settings, partial }) {
  const rows = h("div.scroll");
  const search = h("input", { type: "search", placeholder: tr("Search all settings"), ariaLabel: tr("Search") });
  const all = h("input", { name: "all", checked: Boolean(partial) });
  const show = () => {
    const text = search.value.trim().toLowerCase();
    const wanted = settings.filter((s) =>
      text === "" ? all.checked || s.changed : `${s.key} ${s.doc ?? ""}`.toLowerCase().includes(text),
    );
    fill(rows, wanted.length > 0 ? keyTable(wanted) : empty(tr("No such setting.")));
  };
  search.oninput = all.onchange = show;
  show();
  return h(
    "section.card",
    h(
      "header.bar",
      h("h2", tr("In force")),
      !partial && link(tr("Options of the plug-ins"), "plugins", { node }),
      h("div.bar.end", !partial && check(tr("With defaults"), all), search),
    ),
    rows,
  );
}

export const settingsPage = (params) =>
  nodePage("settings", tr("Settings"), params, (node) => [h("div.tiles", strategyTiles(node)), settingsCard(node)]);
