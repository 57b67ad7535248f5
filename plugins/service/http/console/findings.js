// The banner above every page: what the brokers say is wrong with them.
import { call } from "./api.js";
import { sentence } from "./format.js";
import { fill, h, notice } from "./ui.js";

const REFRESH_MS = 5000;

const banner = document.getElementById("findings");
let watch = null;

const unknown = (reason) => ({
  id: "findings_unknown",
  severity: "warning",
  cause: `its health is unknown: ${reason}`,
  remedy: "check it by its log and its metrics",
  page: "findings.md",
});

function findingsOf({ address, name, status, error }) {
  const findings = status?.findings ?? [
    unknown(error ?? (status ? "it is an older Tenon" : "it is not a Tenon broker")),
  ];
  return findings.map((finding) => ({ ...finding, broker: status?.name ?? name, address }));
}

/** A plug-in chooses the page, so only a web address becomes a link. */
const pageOf = (page) =>
  /^https?:\/\//.test(page) ? h("a", { href: page, rel: "noreferrer" }, page) : h("span.mono", `docs/${page}`);

const isCritical = (finding) => finding.severity !== "warning";

function show(findings) {
  fill(
    banner,
    findings
      .sort((a, b) => isCritical(b) - isCritical(a))
      .map((f) =>
        notice(
          isCritical(f) ? "bad" : "warn",
          h("div", h("b", f.broker), f.address ? ` ${f.address}` : "", `: ${f.cause}.`),
          h(
            "div.muted",
            f.remedy !== "" && `${sentence(f.remedy)} · `,
            h("span.mono", `${f.severity} ${f.id}`),
            f.page !== "" && [" · ", pageOf(f.page)],
          ),
        ),
      ),
  );
}

async function refresh(own) {
  const [cluster, error] = await call("cluster/nodes").then(
    (r) => [r, null],
    (e) => [null, e],
  );
  if (own !== watch) return;
  // Repeating a denied call would only fill the broker's log.
  if ([401, 403].includes(error?.status)) return hideFindings();
  show(cluster ? cluster.brokers.flatMap(findingsOf) : [{ ...unknown(error.message), broker: "The cluster" }]);
  own.timer = setTimeout(() => refresh(own), REFRESH_MS);
}

export function hideFindings() {
  clearTimeout(watch?.timer);
  watch = null;
  show([]);
}

export function watchFindings() {
  hideFindings();
  watch = {};
  refresh(watch);
}
