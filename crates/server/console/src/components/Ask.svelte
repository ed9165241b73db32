<!-- A button that opens the dialog of an action. Disabled while no change can succeed. -->
<script lang="ts">
  import { type Action, actions } from "../lib/actions.svelte";
  import { live } from "../lib/live.svelte";

  interface Props {
    text: string;
    action: Action;
    /** The action concerns only this node, and needs no quorum. */
    local?: boolean;
  }

  const { text, action, local = false }: Props = $props();
  const disabled = $derived(local ? live.failure !== undefined : !live.writable);
</script>

<button class={{ danger: action.typedName !== undefined }} {disabled} onclick={() => actions.ask(action)}>{text}</button>
