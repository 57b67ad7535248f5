// Producers and consumers that are connected to any broker.
import { listPage } from "./list.js";
import { badge, groupLink, mono } from "./ui.js";

export function clientsPage() {
  return listPage({
    title: "Clients",
    name: "clients/list",
    placeholder: "Search by name or address",
    columns: [
      { title: "Client", sort: "name", value: (c) => c.client_id, rest: true },
      {
        title: "Role",
        sort: "role",
        value: (c) => c.role,
        show: (role) => badge(role, role === "consumer" ? "info" : "muted"),
      },
      {
        title: "Producer or consumer group",
        sort: "group",
        value: (c) => c.group,
        show: (group, c) => (c.role === "consumer" ? groupLink(group) : group),
      },
      { title: "Address", value: (c) => c.address, show: mono },
      { title: "Language", sort: "language", value: (c) => c.language },
      { title: "Version", sort: "version", value: (c) => c.release },
      { title: "Brokers", value: (c) => c.brokers.join(", ") },
    ],
    sortBy: "Client",
    whenEmpty: "No clients to show. A client appears with its first heartbeat.",
    rows: (response) => response.clients,
  });
}
