// The states and kinds that the API names, in the language of the console.
import { tr } from "./language.js";

const TERMS = new Map(
  Object.entries({
    stored: tr("stored"),
    delayed: tr("delayed"),
    scheduled: tr("scheduled"),
    uncommitted: tr("uncommitted"),
    recalled: tr("recalled"),
    rolled_back: tr("rolled back"),
    given_up: tr("given up"),
    undeliverable: tr("undeliverable"),
    expired: tr("expired"),
    unknown: tr("unknown"),
    not_reached: tr("not reached"),
    filtered_out: tr("filtered out"),
    in_flight: tr("in flight"),
    retry_waiting: tr("retry waiting"),
    dead: tr("dead"),
    discarded: tr("discarded"),
    resent: tr("resent"),
    skipped: tr("skipped"),
    consumed: tr("consumed"),
    passed: tr("passed"),
    "in-sync": tr("in-sync"),
    "catching-up": tr("catching-up"),
    diverged: tr("diverged"),
    producer: tr("producer"),
    consumer: tr("consumer"),
    clustering: tr("clustering"),
    broadcasting: tr("broadcasting"),
    normal: tr("normal"),
    fifo: tr("fifo"),
    delay: tr("delay"),
    transaction: tr("transaction"),
    priority: tr("priority"),
    lite: tr("lite"),
    mixed: tr("mixed"),
    super: tr("super"),
    allow: tr("allow"),
    deny: tr("deny"),
  }),
);

/** A name that only a newer broker knows stays in English. */
export const term = (name) => TERMS.get(name) ?? name.replaceAll("_", " ");
