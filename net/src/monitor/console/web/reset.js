// The form that resets a group's offsets, and the buttons that lead to that job.

import { changeButton, defineJob } from "./change.js";

/** @typedef {import("./dom.js").Child} Child */

const JOB = "reset-offsets";

const skipFields = ({ topic, partition }) => [{
  name: "last",
  label: `Skip up to and including the record at this offset of ${topic}-${partition}`,
  type: "number",
  placeholder: "The next record",
}];

defineJob(JOB, {
  title: ({ group, to }) => `${to === "skip" ? "Skip records" : "Reset the offsets"} of the group ${group}`,
  fields: (given) => given.to === "skip" ? skipFields(given) : [
    { name: "topic", label: "Topic", placeholder: "All with offsets" },
    {
      name: "partition",
      label: "Partition",
      type: "number",
      placeholder: "All",
      shownIf: (it) => it.topic !== "",
    },
    {
      name: "to",
      label: "Reset to",
      options: [
        ["earliest", "The oldest record"],
        ["latest", "The end"],
        ["time", "A time"],
        ["offset", "An offset"],
        ["shift", "The current offset plus a number"],
      ],
    },
    ...[
      ["time", `Time in ${Intl.DateTimeFormat().resolvedOptions().timeZone}`, "datetime-local"],
      ["offset", "Offset", "number"],
      ["shift", "Number, negative to go back", "number"],
    ].map(([name, label, type]) =>
      ({ name, label, type, required: true, shownIf: (it) => it.to === name })),
  ],
  toForm: ({ topic, partition, to, ...values }, given) => given.to === "skip"
    ? { ...given, ...values }
    : { group: given.group, topic: topic.trim() || null, partition, to, value: values[to] },
});

/** @type {(group: string) => Child} */
export const resetButton = (group) => changeButton("Reset offsets", JOB, { group });

/** @type {(group: string, row: {topic: string, partition: number, lag: number}) => Child} */
export const skipButton = (group, { topic, partition, lag }) =>
  lag > 0 ? changeButton("Skip", JOB, { group, topic, partition, to: "skip" }) : null;
