// The views of SCRAM users and quotas, and the forms that change those and ACLs.

import { changeButton, defineJob } from "./change.js";
import { html, span } from "./dom.js";
import { name, pager, table } from "./parts.js";
import { NONE } from "./units.js";

/** @typedef {import("./parts.js").Page} Page */

const OF_SETTINGS = ["DescribeConfigs", "AlterConfigs"];
const OPERATIONS = {
  Topic: ["Read", "Write", "Create", "Delete", "Alter", "Describe", ...OF_SETTINGS],
  Group: ["Read", "Delete", "Describe", ...OF_SETTINGS],
  TransactionalId: ["Write", "Describe"],
  Cluster: ["Describe", "Create", "Alter", ...OF_SETTINGS, "IdempotentWrite", "ClusterAction"],
};
const QUOTAS = {
  producer_byte_rate: "Produced bytes per second",
  consumer_byte_rate: "Fetched bytes per second",
  request_percentage: "Request time, in % of a core",
  controller_mutation_rate: "Partitions created or deleted per second",
  connection_creation_rate: "Connections per second",
};
const PARTS = { user: "User", "client-id": "Client ID", ip: "IP address" };

/** @type {(names: string[]) => [string, string][]} */
const choices = (names) => names.map((it) => [it, it]);

defineJob("acls", {
  title: "Add an ACL",
  fields() {
    const shownIf = (it) => it.type !== "Cluster";
    return [
      { name: "principal", label: "Principal", placeholder: "User:alice", required: true },
      { name: "permission", label: "Permission", options: choices(["Allow", "Deny"]) },
      { name: "type", label: "Resource type", options: choices(Object.keys(OPERATIONS)) },
      ...Object.entries(OPERATIONS).map(([type, all]) => ({
        name: type,
        label: "Operation",
        options: choices([...all, "All"]),
        shownIf: (it) => it.type === type,
      })),
      { name: "name", label: "Name, or * for all", required: true, shownIf },
      { name: "pattern", label: "Pattern", options: choices(["Literal", "Prefixed"]), shownIf },
      { name: "host", label: "IP address or subnet", placeholder: "Any" },
    ];
  },
  toForm: (it) => ({
    acls: [binding({
      ...it,
      principal: it.principal.trim(),
      operation: it[it.type],
      name: it.name?.trim() ?? "kafka-cluster",
      pattern: it.pattern ?? "Literal",
      host: it.host.trim() || "*",
    })],
  }),
});

/** @type {(row: any) => object} A row of the table of ACLs, as the job takes it. */
const binding = ({ type, name, pattern, principal, host, operation, permission }) =>
  ({ resource_type: type, name, pattern_type: pattern, principal, host, operation, permission });

/** @type {(row: any) => import("./dom.js").Child} */
export const removeAclButton = (row) =>
  changeButton("Remove", "acls", { remove: true, acls: [binding(row)] }, true);

defineJob("scram-user", {
  title: ({ user }) => (user ? `Set the password of the user ${user}` : "Add a user"),
  fields: ({ user }) => [
    ...(user ? [] : [{ name: "user", label: "Name", required: true }]),
    { name: "password", label: "Password", type: "password", required: true },
    { name: "again", label: "The same again", type: "password", required: true },
  ],
  toForm({ user, password, again }, given) {
    if (password !== again) throw new Error("The two passwords differ.");
    return { user: given.user ?? user.trim(), password };
  },
});

/** @type {(users: Page) => void} */
export function drawUsers(users) {
  const buttons = ({ name: user }) => [
    changeButton("Set password", "scram-user", { user }),
    " ",
    changeButton("Delete", "scram-user", { user, delete: true }, true),
  ];
  table("users", [
    ["User", (it) => name(it.name), "left"],
    ["Mechanisms", (it) => it.mechanisms.join(", "), "left"],
    ["", buttons],
  ], users.rows);
  pager("users", users, users.total === 0 ? "No SCRAM users." : "");
}

defineJob("quotas", {
  title: ({ entity }) => (entity ? "Change quotas" : "Set quotas"),
  fields({ entity, values = {} }) {
    const has = (it, part) => (entity ? part in entity : it.kinds.split(" ").includes(part));
    const options = [...Object.entries(PARTS), ["user client-id", "User and client ID"]];
    const names = Object.entries(PARTS).map(([name, label]) =>
      ({ name, label, placeholder: "Each without its own", shownIf: (it) => has(it, name) }));
    const quotas = Object.entries(QUOTAS).map(([name, label]) => ({
      name,
      label,
      value: values[name],
      placeholder: "None",
      shownIf: (it) => has(it, "ip") === (name === "connection_creation_rate"),
    }));
    return entity ? quotas : [{ name: "kinds", label: "Limit by", options }, ...names, ...quotas];
  },
  toForm(entered, { entity, values = {} }) {
    const read = (all, parse) => Object.keys(all).filter((key) => key in entered)
      .map((key) => [key, entered[key].trim() === "" ? null : parse(entered[key].trim())]);
    const changed = read(QUOTAS, Number).filter(([key, it]) => it !== (values[key] ?? null));
    if (changed.some(([, it]) => !Number.isFinite(it ?? 0))) throw new Error("A quota is a number.");
    return {
      entity: entity ?? Object.fromEntries(read(PARTS, String)),
      quotas: Object.fromEntries(changed),
    };
  },
});

/** @type {(quotas: Page) => void} */
export function drawQuotas(quotas) {
  const part = (it) => (it === null ? span("soft", "default") : name(it ?? NONE));
  const line = ([key, it]) => html("div", {}, `${QUOTAS[key]}: `, html("b", {}, String(it)));
  table("quotas", [
    ...Object.entries(PARTS).map(([key, label]) => [label, (it) => part(it.entity[key]), "left"]),
    ["Quotas", (it) => Object.entries(it.values).map(line), "left"],
    ["", (it) => changeButton("Change", "quotas", it)],
  ], quotas.rows);
  pager("quotas", quotas, quotas.total === 0 ? "No quotas." : "");
}
