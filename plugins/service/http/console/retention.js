// How long a topic keeps its messages, on each broker.
import * as f from "./format.js";
import { tr } from "./language.js";
import { card, fill, h, inside, notice, Table } from "./ui.js";

function keptFor(ms, row) {
  const parts = [
    ms !== null && f.duration(ms / 1000) + (row.own ? "" : tr(" (the broker's)")),
    row.retention_bytes && tr("up to {0}", f.bytes(row.retention_bytes)),
    row.compacted && tr("compacted"),
    row.follows && tr("follows {0}", row.follows),
  ];
  return parts.filter(Boolean).join(", ");
}

function notesOf({ broker, problem, without_effect: inherited }) {
  const notes = Object.entries(inherited).map(([key, value]) =>
    tr("{0}={1} is inherited, and without effect until it is set again under Settings.", key, value),
  );
  return [...(problem ? [tr("uploads fail: {0}", problem)] : []), ...notes].map((text) =>
    inside(notice("warn", `${broker}: ${text}`)),
  );
}

export function retentionCard() {
  const table = new Table(
    [
      { title: tr("Broker"), value: (r) => r.broker },
      { title: tr("Kept for"), value: (r) => r.retention_ms, show: keptFor, rest: true },
      {
        title: tr("Archived"),
        value: (r) => r.archived_bytes,
        show: (n, r) => (r.archived ? f.bytes(n) : tr("no")),
        number: true,
      },
      { title: tr("Oldest message"), value: (r) => r.oldest_ms, show: f.time, number: true },
    ],
    { whenEmpty: tr("No broker reports it.") },
  );
  const notes = h("div");
  return {
    element: card(tr("Retention"), table.element, notes),
    show(rows) {
      table.show(rows);
      fill(notes, rows.flatMap(notesOf));
    },
  };
}
