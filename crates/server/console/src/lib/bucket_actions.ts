// Changes of the buckets.

import type { Bucket } from "../generated/alluvium/v1/lake_pb";
import type { Action } from "./actions.svelte";
import { caller, lake } from "./api";

/** Adds a bucket, or changes the settings of `existing`. */
export function putBucket(existing?: Bucket): Action {
  const place = existing?.place;
  return {
    title: existing ? `Change bucket ${existing.name}` : "Add a bucket",
    explanation:
      "The node checks that it can write to the bucket. Credentials come from each node's environment or key file.",
    verb: "Save",
    fields: [
      ...(existing ? [] : [{ name: "name", label: "Name" }]),
      { name: "url", label: "URL", value: place?.url, placeholder: "s3://bucket/prefix or file:///directory" },
      { name: "endpoint", label: "S3 endpoint", value: place?.endpoint, optional: true },
      { name: "region", label: "Region", value: place?.region, optional: true },
      { name: "keyFile", label: "Key file on each node", value: place?.keyFile, optional: true },
      { name: "http", label: "Allow an endpoint without TLS", kind: "checkbox", value: place?.allowHttp ? "on" : "" },
    ],
    async run(values) {
      const name = existing?.name ?? values("name");
      const optional = (field: string): string | undefined => values(field) || undefined;
      const place = {
        url: values("url"),
        endpoint: optional("endpoint"),
        region: optional("region"),
        keyFile: optional("keyFile"),
        allowHttp: values("http") === "on",
      };
      await lake.putBucket({ caller, name, place, replaces: existing !== undefined });
      return `Saved bucket ${name}.`;
    },
  };
}

export function removeBucket(name: string): Action {
  return {
    title: `Remove bucket ${name}`,
    explanation: "Only a bucket without tables and objects can be removed.",
    verb: "Remove",
    typedName: name,
    async run() {
      await lake.dropBucket({ caller, name });
      return `Removed bucket ${name}.`;
    },
  };
}

export function setRescue(name: string): Action {
  return {
    title: `Use ${name} as the rescue bucket`,
    explanation: "It becomes the rescue bucket, with a copy of all other buckets that is read when they fail.",
    verb: "Use",
    async run() {
      await lake.setRescue({ caller, name });
      return `Copying to ${name}.`;
    },
  };
}

export function unsetRescue(name: string): Action {
  return {
    title: `Stop copying to ${name}`,
    explanation: "New files get no copy. The existing copies stay in the bucket, but are no longer read.",
    verb: "Stop",
    typedName: name,
    async run() {
      await lake.setRescue({ caller });
      return "Stopped copying.";
    },
  };
}
