// Users and their rights. Each broker group keeps its own; what not all of them have is pointed out.
import { call } from "./api.js";
import { action, askChange } from "./change.js";
import * as f from "./format.js";
import {
  badge,
  card,
  check,
  empty,
  facts,
  field,
  fill,
  go,
  h,
  heading,
  inside,
  link,
  mono,
  notice,
  select,
  Table,
} from "./ui.js";

const ACTIONS = ["Pub", "Sub", "Create", "Update", "Delete", "Get", "List", "All"];
const RESOURCE_HINT = "Topic:Orders, Group:billing*, Cluster:*";

/** The rows of all brokers, equal ones as one. `only` names its brokers unless all have it. */
function merged(brokers, rowsOf) {
  const rows = new Map();
  for (const b of brokers) {
    for (const row of rowsOf(b)) {
      const key = JSON.stringify(row);
      rows.set(key, { ...row, at: [...(rows.get(key)?.at ?? []), b.broker] });
    }
  }
  return [...rows.values()].map((row) => ({ ...row, only: row.at.length < brokers.length ? row.at.join(", ") : "" }));
}
const brokersColumn = {
  title: "Brokers",
  value: (row) => row.only,
  show: (only) => (only ? badge(`only ${only}`, "warn") : h("span.muted", "all")),
};

function askUser(now) {
  const name = h("input", { name: "user", required: true, autocomplete: "off" });
  const password = h("input", { name: "password", type: "password", required: !now, autocomplete: "new-password" });
  const type = select(
    "type",
    [
      ["Normal", "Normal: has the rights that it is given"],
      ["Super", "Super: may do anything"],
    ],
    now?.userType,
  );
  const enabled = h("input", { name: "enabled", checked: now?.userStatus !== "disable" });
  const named = () => now?.username ?? name.value.trim();
  askChange({
    title: now ? `Change the user ${now.username}` : "Create a user",
    fields: [
      !now && field("Name (access key)", name),
      field(`Password (secret key)${now ? "; empty keeps it" : ""}`, password),
      field("Type", type),
      check("Enabled", enabled),
    ],
    label: now ? "Change" : "Create",
    name: "users/set",
    args: () => ({
      user: named(),
      password: password.value,
      type: type.value === now?.userType ? undefined : type.value,
      enabled: enabled.checked,
    }),
    done: () => `User ${named()} is ${now ? "changed" : "created"}.`,
    after: () => !now && go("users", { user: named() }),
  });
}

function userList() {
  const remove = ({ username: user }) =>
    askChange({
      title: `Delete the user ${user}`,
      label: "Delete",
      danger: true,
      name: "users/delete",
      args: () => ({ user }),
      done: () => `User ${user} is deleted.`,
    });
  const table = new Table(
    [
      { title: "User", value: (u) => u.username, show: (user) => link(user, "users", { user }), rest: true },
      { title: "Type", value: (u) => u.userType.toLowerCase() + (u.limited ? ", limited" : "") },
      {
        title: "State",
        value: (u) => u.userStatus,
        show: (status) => (status === "disable" ? badge("disabled", "bad") : badge("enabled", "good")),
      },
      brokersColumn,
      {
        title: "",
        value: (u) => u,
        show: (u) => [action("Change", () => askUser(u)), " ", action("Delete", () => remove(u))],
        fixed: true,
      },
    ],
    { whenEmpty: "No users to show.", sortBy: "User" },
  );
  const search = h("input", {
    type: "search",
    placeholder: "Search by name",
    ariaLabel: "Search by name",
    oninput: () => dispatchEvent(new Event("changed")),
  });
  const controls = h(
    "div.bar",
    { hidden: true },
    search,
    action("Create a user", () => askUser(null)),
  );
  const list = h("section.card", { hidden: true }, table.element);

  async function refresh() {
    const wanted = search.value.trim();
    const response = await call("users/list", { search: wanted }).catch((error) =>
      error.status === 409 ? error : Promise.reject(error),
    );
    list.hidden = false;
    if (response instanceof Error) {
      page.once = true;
      return list.replaceChildren(empty(`${f.sentence(response.message)}.`));
    }
    controls.hidden = false;
    if (wanted === search.value.trim()) table.show(merged(response.brokers, (b) => b.users ?? []));
    return response;
  }
  const page = { content: [heading("Users", controls), list], refresh, forAdministrators: true };
  return page;
}

function askRight(user) {
  const resource = h("input.mono", { name: "resource", required: true, placeholder: RESOURCE_HINT });
  const decision = select("decision", [["Allow"], ["Deny"]]);
  const boxes = ACTIONS.map((name) => h("input", { name, checked: name === "Sub" }));
  const from = h("input.mono", { name: "from", placeholder: "anywhere, or 10.0.0.0/8" });
  askChange({
    title: `Give ${user} a right, or deny one`,
    fields: [
      field("Resource", resource),
      h(
        "div.links.choices",
        boxes.map((box) => check(box.name, box)),
      ),
      h("div.row", field("Decision", decision), field("From", from)),
    ],
    label: "Save",
    name: "users/grant",
    args: () => ({
      user,
      resource: resource.value.trim(),
      actions: boxes.filter((box) => box.checked).map((box) => box.name),
      deny: decision.value === "Deny",
      from: from.value.split(/[\s,]+/).filter(Boolean),
    }),
    done: () => `The rights of ${user} are changed.`,
  });
}

function explainCard(user) {
  const resource = h("input.mono", { name: "asked", required: true, placeholder: "Topic:Orders" });
  const asked = select(
    "action",
    ACTIONS.slice(0, -1).map((name) => [name]),
  );
  const answer = h("div.stack");
  const verdict = ({ broker, decision }) => [
    broker,
    [decision.allowed ? badge("allowed", "good") : badge("denied", "bad"), " ", decision.reason],
  ];
  const onsubmit = (event) => {
    event.preventDefault();
    call("users/explain", { user, resource: resource.value.trim(), action: asked.value }).then(
      ({ brokers }) => fill(answer, facts(brokers.map(verdict))),
      (error) => fill(answer, notice("bad", error.message)),
    );
  };
  return card(
    "What would be decided?",
    inside(
      h(
        "div.stack",
        h(
          "form.bar",
          { onsubmit },
          field("Action", asked),
          h("label.wide", "Resource", resource),
          h("button", "Check"),
        ),
        answer,
      ),
    ),
  );
}

function userDetail(user) {
  const revoke = (entry) =>
    askChange({
      title: `Remove an entry of ${user}`,
      label: "Remove",
      danger: true,
      name: "users/revoke",
      args: () => ({ user, resource: entry.resource, default: entry.policy === "Default" }),
      done: () => `The rights of ${user} are changed.`,
    });
  const table = new Table(
    [
      {
        title: "Resource",
        value: (e) => e.resource,
        show: (resource, e) => [mono(resource), " ", e.policy === "Default" && badge("default")],
      },
      {
        title: "Decision",
        value: (e) => e.decision,
        show: (decision) => badge(decision.toLowerCase(), decision === "Allow" ? "good" : "bad"),
      },
      { title: "Actions", value: (e) => e.actions.join(", "), rest: true },
      { title: "From", value: (e) => (e.sourceIps?.length ? e.sourceIps.join(", ") || "nowhere" : "anywhere") },
      brokersColumn,
      { title: "", value: (e) => e, show: (e) => action("Remove", () => revoke(e)), fixed: true },
    ],
    { whenEmpty: "No entries. A normal user may do nothing without one, a super user anything." },
  );

  async function refresh() {
    const response = await call("users/rights", { user });
    table.show(
      merged(response.brokers, (b) =>
        (b.acl?.policies ?? []).flatMap((p) => p.entries.map((e) => ({ ...e, policy: p.policyType }))),
      ),
    );
    return response;
  }
  return {
    content: [
      heading(
        user,
        action("Add a right", () => askRight(user)),
      ),
      card("Rights", table.element),
      explainCard(user),
    ],
    refresh,
  };
}

export const usersPage = (params) => (params.get("user") ? userDetail(params.get("user")) : userList());
