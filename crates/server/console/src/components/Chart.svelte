<!-- A line chart of the node's samples, with the latest values as its legend. -->
<script lang="ts">
  import { type Snippet, untrack } from "svelte";
  import uPlot from "uplot";

  import type { Sample } from "../generated/alluvium/v1/admin_pb";
  import { NONE, time } from "../lib/format";
  import { live } from "../lib/live.svelte";
  import Panel from "./Panel.svelte";

  const HEIGHT = 150;
  const SPAN_MIN_SECONDS = 60;
  // A canvas cannot use the style sheet's colors; these suit both themes.
  const COLORS = ["#1596a5", "#d9822b"];
  const AXIS = { stroke: "#7b858f", grid: { stroke: "#7b858f30", width: 1 }, ticks: { show: false } };

  interface Props {
    title: string;
    series: { label: string; of: (sample: Sample) => number | undefined }[];
    format: (value: number) => string;
    /** The allowed distances between the lines of the value axis. */
    steps?: number[];
    controls?: Snippet;
  }

  const { title, series, format, steps, controls }: Props = $props();
  let width = $state(0);
  /** The position of the sample under the pointer. */
  let pointed = $state<number>();
  const columns = $derived(series.map(({ of }) => live.samples.map((sample) => of(sample) ?? null)));

  function legend(values: (number | null)[] = []): string {
    const value = pointed === undefined ? values.findLast((it) => it !== null) : values[pointed];
    return value === null || value === undefined ? NONE : format(value);
  }

  function timeRange(times: ArrayLike<number>): [number, number] {
    const last = times[times.length - 1] ?? Date.now() / 1000;
    return [Math.min(times[0] ?? last, last - SPAN_MIN_SECONDS), last];
  }

  function options(): uPlot.Options {
    return {
      width,
      height: HEIGHT,
      legend: { show: false },
      cursor: { y: false, drag: { x: false, y: false } },
      hooks: { setCursor: [(plot) => (pointed = plot.cursor.idx ?? undefined)] },
      scales: {
        x: { range: ({ data: [times] }) => timeRange(times) },
        y: { range: (_plot, _least, most) => [0, most > 0 ? most * 1.15 : 1] },
      },
      axes: [
        { ...AXIS, size: 26, space: 80, values: (_plot, ticks) => ticks.map((it) => time(it * 1000).slice(11)) },
        { ...AXIS, size: 66, space: 32, ...(steps && { incrs: steps }), values: (_plot, ticks) => ticks.map(format) },
      ],
      // Points make a single sample between gaps visible.
      series: [{}, ...series.map((_, at) => ({ stroke: COLORS[at], width: 2, points: { show: true, size: 3 } }))],
    };
  }

  function draw(element: HTMLElement): () => void {
    const plot = new uPlot(untrack(options), [[], ...untrack(() => series.map(() => []))], element);
    $effect(() => plot.setSize({ width, height: HEIGHT }));
    $effect(() => plot.setData([live.samples.map((it) => Number(it.atMs) / 1000), ...columns]));
    return () => plot.destroy();
  }
</script>

<Panel {title} {controls}>
  <p class="legend">
    {#each series as { label }, at (label)}
      <span><i style:background={COLORS[at]}></i>{label} <b>{legend(columns[at])}</b></span>
    {/each}
  </p>
  <div class="chart" role="img" aria-label="Chart: {title}, in UTC" bind:clientWidth={width} {@attach draw}></div>
</Panel>
