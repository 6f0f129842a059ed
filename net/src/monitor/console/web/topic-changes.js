// The forms that create, change and delete topics, and the buttons that lead to them.

import { load } from "./api.js";
import { changeButton, defineJob } from "./change.js";
import { show } from "./dom.js";

/** @type {(text: string) => Record<string, string>} */
function parseSettings(text) {
  const pairs = text.split("\n").filter((line) => line.trim()).map((line) => {
    const at = line.indexOf("=");
    if (at < 1) throw new Error("Write each setting as name=value.");
    return [line.slice(0, at).trim(), line.slice(at + 1).trim()];
  });
  const settings = Object.fromEntries(pairs);
  if (Object.keys(settings).length < pairs.length) throw new Error("A setting is named twice.");
  return settings;
}

/** @type {(label: string, value?: string) => import("./change.js").Field} */
const settingsField = (label, value) =>
  ({ name: "settings", label, value, type: "textarea", placeholder: "retention.ms=86400000" });

defineJob("create-topic", {
  title: "Create a topic",
  fields: () => [
    { name: "topic", label: "Name", required: true },
    { name: "partitions", label: "Partitions", type: "number", placeholder: "The default" },
    { name: "replicas", label: "Replicas", type: "number", placeholder: "The default" },
    settingsField("Settings, with one name=value on each line"),
  ],
  toForm: ({ topic, settings, ...counts }) =>
    ({ topic: topic.trim(), settings: parseSettings(settings), ...counts }),
});

defineJob("topic-settings", {
  title: ({ topic }) => `Change the settings of the topic ${topic}`,
  async fields(given) {
    const { rows } = await load("settings", { name: given.topic });
    const own = rows.filter((it) => it.source === "topic");
    given.shown = own.map((it) => `${it.name}=${(it.value ?? "").replace(/\s+/g, " ")}\n`).join("");
    const label = "The topic's own settings, as name=value. Remove a line to use the default.";
    return [settingsField(label, given.shown)];
  },
  // Only the edited lines are sent, so that a setting which has changed meanwhile stays.
  toForm({ settings: text }, { topic, shown }) {
    const old = parseSettings(shown);
    const removed = Object.fromEntries(Object.keys(old).map((name) => [name, null]));
    const all = Object.entries({ ...removed, ...parseSettings(text) });
    return { topic, settings: Object.fromEntries(all.filter(([name, it]) => it !== old[name])) };
  },
});

defineJob("add-partitions", {
  title: ({ topic }) => `Add partitions to the topic ${topic}`,
  fields: () => [{ name: "partitions", label: "New total", type: "number", required: true }],
});

defineJob("delete-records", {
  title: ({ topic }) => `Delete records of the topic ${topic}`,
  fields: () => [
    { name: "partition", label: "Partition", type: "number", placeholder: "All" },
    {
      name: "before",
      label: "Delete",
      options: [
        ["offset", "The records before an offset"],
        ["time", "The records before a time"],
        ["end", "All records"],
      ],
    },
    ...[
      ["offset", "First offset to keep", "number"],
      ["time", `Time in ${Intl.DateTimeFormat().resolvedOptions().timeZone}`, "datetime-local"],
    ].map(([name, label, type]) =>
      ({ name, label, type, required: true, shownIf: (it) => it.before === name })),
  ],
  toForm: ({ partition, before, ...limit }, { topic }) =>
    ({ topic, partition, before: before === "end" ? before : limit }),
});

/** @type {(topic: string) => void} */
export function drawTopicButtons(topic) {
  show(
    "partitions-changes",
    changeButton("Add partitions", "add-partitions", { topic }),
    changeButton("Elect preferred leaders", "elect-leaders", { topic }),
    changeButton("Delete records", "delete-records", { topic }),
    changeButton("Delete the topic", "delete-topic", { topic }),
  );
  show("settings-changes", changeButton("Change settings", "topic-settings", { topic }));
}
