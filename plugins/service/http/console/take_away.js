// Saving and copying what the console shows.
import { tr } from "./language.js";
import { h } from "./ui.js";

const KEEP_URL_MS = 60_000;

export function download(name, content) {
  const url = URL.createObjectURL(new Blob([content], { type: "application/octet-stream" }));
  h("a", { href: url, download: name.replace(/[^\w.-]/g, "_") }).click();
  setTimeout(() => URL.revokeObjectURL(url), KEEP_URL_MS);
}

export async function copy(text) {
  if (navigator.clipboard) return navigator.clipboard.writeText(text);
  // Over plain HTTP, a browser has that only for its own machine.
  const put = (event) => {
    event.clipboardData.setData("text/plain", text);
    event.preventDefault();
  };
  document.addEventListener("copy", put);
  const copied = document.execCommand("copy");
  document.removeEventListener("copy", put);
  if (!copied) throw new Error(tr("the browser does not allow it"));
}

/** A button that runs `act` and says beside itself how that has ended. */
export function reporting(label, act) {
  const outcome = h("span.small", { role: "status" });
  const say = (tone, text) => Object.assign(outcome, { className: `small ${tone}`, textContent: text });
  const onclick = () =>
    act().then(
      (text) => say("good", text),
      (error) => say("bad", tr("Failed: {0}", error.message)),
    );
  return [outcome, h("button", { onclick }, label)];
}
