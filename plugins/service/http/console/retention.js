// How long a topic keeps its messages, on each broker.
import * as f from "./format.js";
import { card, fill, h, inside, notice, Table } from "./ui.js";

function keptFor(ms, row) {
  const parts = [
    ms !== null && f.duration(ms / 1000) + (row.own ? "" : " (the broker's)"),
    row.retention_bytes && `up to ${f.bytes(row.retention_bytes)}`,
    row.compacted && "compacted",
    row.follows && `follows ${row.follows}`,
  ];
  return parts.filter(Boolean).join(", ");
}

function notesOf({ broker, problem, without_effect: inherited }) {
  const notes = Object.entries(inherited).map(
    ([key, value]) => `${key}=${value} is inherited, and without effect until it is set again under Settings.`,
  );
  return [...(problem ? [`uploads fail: ${problem}`] : []), ...notes].map((text) =>
    inside(notice("warn", `${broker}: ${text}`)),
  );
}

export function retentionCard() {
  const table = new Table(
    [
      { title: "Broker", value: (r) => r.broker },
      { title: "Kept for", value: (r) => r.retention_ms, show: keptFor, rest: true },
      {
        title: "Archived",
        value: (r) => r.archived_bytes,
        show: (n, r) => (r.archived ? f.bytes(n) : "no"),
        number: true,
      },
      { title: "Oldest message", value: (r) => r.oldest_ms, show: f.time, number: true },
    ],
    { whenEmpty: "No broker reports it." },
  );
  const notes = h("div");
  return {
    element: card("Retention", table.element, notes),
    show(rows) {
      table.show(rows);
      fill(notes, rows.flatMap(notesOf));
    },
  };
}
