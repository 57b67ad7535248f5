// The plug-ins that run in this broker, with what each reports about itself.
import { call } from "./api.js";
import { badge, facts, fill, h, heading, inside } from "./ui.js";

function pluginCard(plugin) {
  const status = Object.entries(plugin).filter(([name]) => !name.startsWith(":"));
  const file = plugin[":file"];
  return h(
    "section.card",
    h(
      "header.bar",
      h("h2", plugin[":id"], h("span.muted", ` ${plugin[":version"]}`)),
      h("span.end", badge(plugin[":name"])),
    ),
    inside(
      h(
        "div.stack",
        plugin[":doc"] !== "" && h("span", plugin[":doc"]),
        facts(
          [["interfaces", plugin[":interfaces"]], ["file", file || "built in"], ...status].map(([name, value]) => [
            name,
            h("span.mono", value),
          ]),
        ),
      ),
    ),
  );
}

export function pluginsPage() {
  const cards = h("div.pair");
  const refresh = async () => fill(cards, (await call("cluster/plugins")).plugins.map(pluginCard));
  return {
    content: [heading("Plug-ins", h("span.muted", "of the node that serves this console")), cards],
    refresh,
    forAdministrators: true,
  };
}
