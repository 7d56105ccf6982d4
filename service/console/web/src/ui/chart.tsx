import { type ReactNode, useEffect, useRef } from 'react';
import uPlot from 'uplot';
import { compact } from '../text/format';
import { useTheme } from './theme';

interface Props {
  label: string;
  series: string[];
  /** The ascending x values, followed by the values of each series. */
  data: uPlot.AlignedData;
  /** The x values are seconds since 1970, numbers, or indexes of these categories, which are drawn as bars. */
  x: 'time' | 'number' | string[];
  format?: (value: number) => string;
  /** The name of the x value in the legend. Without it, the legend appears only under the pointer. */
  legend?: string;
}

const colours = ['#14a394', '#6d7cf5', '#e08a1e', '#e0568f', '#3aa0e6', '#9b6be0'];

/** The range of a chart that grows from the right. It spans at least 20 seconds. */
function recent(times: number[]): [number, number] {
  const last = times.at(-1) ?? 0;
  return [Math.min(times[0] ?? 0, last - 20), last];
}

/** The indexes of the values that no line connects. */
function isolated(plot: uPlot, series: number): number[] {
  const present = Array.from(plot.data[series] ?? [], (value) => value !== null);
  return present.flatMap((is, i) => (is && !present[i - 1] && !present[i + 1] ? [i] : []));
}

/** Marks a number that may have more digits than floating point holds. */
const exact = (value: number): string => (String(value).replace(/\D/g, '').length > 15 ? `≈ ${value}` : String(value));

/** The date and the time in UTC. uPlot's own conversion is wrong near the browser's daylight saving changes. */
const utc = (seconds: number): string[] =>
  (new Date(Math.round(seconds * 1000)).toJSON() ?? '').replace(/(\.000)?Z/, '').split('T');

const day = 86_400;

function timeAxis(withDates: boolean): uPlot.Axis {
  const days = [1, 2, 7, 14, 28, 91, 182, 365, 1461, 7305, 36_524, 365_242, 36_524_250].map((n) => n * day);
  return {
    incrs: [0.001, 0.01, 0.1, 1, 2, 5, 10, 30, 60, 300, 900, 1800, 3600, 10_800, 21_600, 43_200, ...days],
    values: (_plot, ticks, _axis, _space, step) =>
      ticks.map((at) =>
        utc(at)
          .slice(withDates ? 0 : 1, step < day ? 2 : 1)
          .join('\n'),
      ),
  };
}

function options(props: () => Props, dark: boolean): uPlot.Options {
  const { series, x, format, legend } = props();
  const bars = Array.isArray(x);
  const category = (i: number): string => props().x[i] ?? '';
  const axis: uPlot.Axis = {
    stroke: dark ? '#9ba3af' : '#5c6470',
    font: '11px Inter, sans-serif',
    ticks: { show: false },
  };
  const barWidth = 0.7 / series.length;
  const barsOf = (n: number) =>
    uPlot.paths.bars?.({
      disp: {
        x0: { unit: 1, values: (plot) => Array.from(plot.data[0], (at) => at - 0.35 + n * barWidth) },
        size: { unit: 1, values: () => [barWidth] },
      },
    });
  const categoryAxis: uPlot.Axis = {
    space: 18,
    size: 64,
    rotate: (_plot, _values, _axis, space) => (space < 84 ? 40 : 0),
    incrs: [1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 5000],
    values: (_, ticks) => ticks.map((i) => category(i).replace(/^(.{12}).{2,}/su, '$1…')),
  };
  return {
    width: 0,
    height: 0,
    padding: [10, 36, 0, 0],
    cursor: { y: false, drag: { x: false }, ...(bars && { points: { show: false } }) },
    scales: {
      x: {
        time: false,
        ...(!legend && { range: ({ data: [times] }) => recent(Array.from(times)) }),
        ...(bars && { range: (plot) => [-0.6, plot.data[0].length - 0.4] }),
      },
      y: { range: (_, min, max) => [Math.min(0, min * 1.1), max > 0 ? max * 1.15 : min < 0 ? 0 : 1] },
    },
    axes: [
      {
        ...axis,
        grid: { show: false },
        space: 80,
        size: legend ? 40 : 26,
        ...(bars && categoryAxis),
        ...(x === 'number' && { values: (_, ticks) => ticks.map(String) }),
        ...(x === 'time' && timeAxis(Boolean(legend))),
      },
      {
        ...axis,
        grid: { stroke: dark ? '#262b33' : '#eceef1', width: 1 },
        size: 58,
        space: 32,
        values: (_, ticks) => ticks.map(format ?? compact),
      },
    ],
    series: [
      {
        label: legend ?? 'UTC',
        value: (_, at) =>
          at === null
            ? ''
            : x === 'time'
              ? utc(at)
                  .slice(legend ? 0 : 1)
                  .join(' ')
              : exact(at),
        ...(bars && { value: (_, i) => category(i) }),
      },
      ...series.map((label, n): uPlot.Series => {
        const stroke = colours[n % colours.length];
        return {
          label,
          stroke,
          width: bars ? 0 : 2,
          fill: bars ? stroke : `${stroke}1c`,
          value: (_, value) => (value === null ? '' : (format ?? exact)(value)),
          points: { show: false, fill: stroke, filter: bars ? undefined : isolated },
          ...(bars && { paths: barsOf(n) }),
        };
      }),
    ],
  };
}

export function Chart(props: Props): ReactNode {
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(undefined);
  const latest = useRef(props);
  latest.current = props;
  const dark = useTheme() === 'dark';
  const shape = JSON.stringify([props.series, props.legend, Array.isArray(props.x) || props.x]);
  // A chart of another shape needs new options.
  useEffect(() => {
    const element = box.current;
    if (!element) return;
    const size = () => ({ width: element.clientWidth, height: element.clientHeight });
    const chart = new uPlot({ ...options(() => latest.current, dark), ...size() }, latest.current.data, element);
    const observer = new ResizeObserver(() => chart.setSize(size()));
    observer.observe(element);
    plot.current = chart;
    return () => {
      observer.disconnect();
      chart.destroy();
    };
  }, [dark, shape]);
  useEffect(() => plot.current?.setData(props.data), [props.data]);
  return <div ref={box} className={props.legend ? 'chart large' : 'chart'} role="img" aria-label={props.label} />;
}
