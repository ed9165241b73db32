// Changes of the buckets.

import { create } from "@bufbuild/protobuf";

import { type Bucket, type BucketPlace, BucketPlaceSchema } from "../generated/alluvium/v1/lake_pb";
import type { Action, Field, Values } from "./actions.svelte";
import { caller, lake } from "./api";

/** The fields for the location of a bucket or of backups, which `placeOf` reads. */
export function placeFields(place?: BucketPlace): Field[] {
  return [
    { name: "url", label: "URL", value: place?.url, placeholder: "s3://bucket/prefix or file:///directory" },
    { name: "endpoint", label: "S3 endpoint", value: place?.endpoint, optional: true },
    { name: "region", label: "Region", value: place?.region, optional: true },
    { name: "keyFile", label: "Key file on each node", value: place?.keyFile, optional: true },
    { name: "http", label: "Allow an endpoint without TLS", kind: "checkbox", value: place?.allowHttp ? "on" : "" },
  ];
}

export function placeOf(values: Values): BucketPlace {
  const optional = (field: string): string | undefined => values(field) || undefined;
  return create(BucketPlaceSchema, {
    url: values("url"),
    endpoint: optional("endpoint"),
    region: optional("region"),
    keyFile: optional("keyFile"),
    allowHttp: values("http") === "on",
  });
}

/** Adds a bucket, or changes the settings of `existing`. */
export function putBucket(existing?: Bucket): Action {
  return {
    title: existing ? `Change bucket ${existing.name}` : "Add a bucket",
    explanation:
      "The node checks that it can write to the bucket. Credentials come from each node's environment or key file.",
    verb: "Save",
    fields: [...(existing ? [] : [{ name: "name", label: "Name" }]), ...placeFields(existing?.place)],
    async run(values) {
      const name = existing?.name ?? values("name");
      await lake.putBucket({ caller, name, place: placeOf(values), replaces: existing !== undefined });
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
