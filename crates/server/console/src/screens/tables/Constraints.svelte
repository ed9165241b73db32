<!-- The constraints of all tables, and the sequences. -->
<script lang="ts">
  import SystemList from "./SystemList.svelte";
</script>

<SystemList
  title="Constraints"
  sql="SELECT conname, conrelid::regclass::text, pg_get_constraintdef(oid) FROM pg_catalog.pg_constraint WHERE contype IN ('u', 'c', 'f') ORDER BY 2, 1"
  columns={["Constraint", "Table", "Definition"]}
  empty="No table has a UNIQUE, CHECK or foreign key constraint."
/>
<SystemList
  title="Sequences"
  sql="SELECT sequencename, schemaname, last_value, increment_by, max_value FROM pg_catalog.pg_sequences ORDER BY 2, 1"
  columns={["Sequence", "Schema", "#Allocated up to", "#Increment", "#Maximum"]}
  empty="There are no sequences."
/>
