<!-- The counts and the policy of a table. -->
<script lang="ts">
  import Facts from "../../components/Facts.svelte";
  import type { TablePolicy } from "../../generated/alluvium/v1/admin_pb";
  import type { Dataset } from "../../generated/alluvium/v1/lake_pb";
  import { identifier, runSql } from "../../lib/api";
  import { bytes, count, duration } from "../../lib/format";
  import { Resource } from "../../lib/resource.svelte";

  const { table, policy }: { table: Dataset; policy?: TablePolicy } = $props();

  // Which stored rows are deleted is known only to a query.
  const counts = new Resource(async (signal) => {
    const { name, index, fileRows, deltaRows } = table;
    const sql = `SELECT count(*) FROM public.${identifier(name)}`;
    const result = await runSql(sql, { asOf: index, local: true }, signal);
    const rows = BigInt(result.rows[0]?.values[0]?.text ?? 0);
    return { rows, hidden: fileRows + deltaRows - rows };
  });

  const pending = (value?: bigint): string => (counts.loading ? "…" : count(value));
  const optional = (ms?: bigint): string => (ms === undefined ? "off" : duration(ms));
</script>

<Facts
  facts={[
    ["Rows", pending(counts.value?.rows)],
    ["Hidden rows", pending(counts.value?.hidden)],
    ["Unsealed rows", count(table.deltaRows)],
    ["Files", count(table.files)],
    ["Size", bytes(table.fileBytes)],
    ["Bucket", table.bucket],
    ["Retention floor", count(table.floor)],
    ["Seal after", optional(policy?.sealAfterMs)],
    ["Auto compact", policy?.autoCompact ? "on" : "off"],
    ["Retention", optional(policy?.retentionMs)],
    ["Lance", table.lance ? "on" : "off"],
  ]}
/>
