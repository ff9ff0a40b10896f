// Draws the comparison as an SVG: a bar for each ratio, on a logarithmic axis that is symmetric around 1, so that a win and a loss
// by the same factor are equally long. The image has its own background, because a page's theme may differ from the browser's.

import { type ComparisonRow, formatRatio } from './comparison.js';

const width = 880;
const margin = 16;
const top = 40;
const rowHeight = 58;
const barHeight = 16;
/** The position of the ratio 1, and the length of the axis on each side of it. */
const [center, reach] = [705, 156];

const style = `
svg { font: 14px system-ui, sans-serif }
.page { fill: #fff } text { fill: #1f2328 } .small { fill: #59636e; font-size: 12px }
line { stroke: #d8dee4 } .even { stroke: #59636e } .win { fill: #0b7a75 } .loss { fill: #c2620a }
@media (prefers-color-scheme: dark) {
  .page { fill: #0d1117 } text { fill: #e6edf3 } .small { fill: #9ea7b3 }
  line { stroke: #30363d } .even { stroke: #9ea7b3 } .win { fill: #3fb8af } .loss { fill: #e8933f }
}`;

export function drawChart(rows: readonly ComparisonRow[]): string {
  const doublings = Math.max(1, ...rows.map(({ ratio }) => Math.ceil(Math.abs(Math.log2(ratio)))));
  const xOf = (ratio: number) => Math.round(center + (reach * Math.log2(ratio)) / doublings);
  const bottom = top + rows.length * rowHeight;
  const height = bottom + 32;
  const ticks = Array.from({ length: 2 * doublings + 1 }, (_, index) => 2 ** (index - doublings));
  const drawTick = (ratio: number) => [
    `<line${ratio === 1 ? ' class="even"' : ''} x1="${xOf(ratio)}" y1="${top - 4}" x2="${xOf(ratio)}" y2="${bottom}"/>`,
    text(xOf(ratio), bottom + 18, 'middle', ratio < 1 ? `1/${1 / ratio}` : `${ratio}`, 'small'),
  ];
  const drawRow = ({ job, measure, ours, theirs, peer, conditions, ratio }: ComparisonRow, index: number) => {
    const middle = top + (index + 0.5) * rowHeight;
    const [left, length] = [Math.min(center, xOf(ratio)), Math.abs(xOf(ratio) - center)];
    const isWin = ratio >= 1;
    return [
      text(margin, middle - 10, 'start', job),
      text(margin, middle + 6, 'start', `${capitalize(measure)}: Cairn ${ours}, ${peer} ${theirs}`, 'small'),
      text(margin, middle + 20, 'start', conditions, 'small'),
      `<rect class="${isWin ? 'win' : 'loss'}" x="${left}" y="${middle - barHeight / 2}" width="${length}" height="${barHeight}"/>`,
      // The other side of the axis is free, however long the bar is.
      text(center + (isWin ? -6 : 6), middle + 5, isWin ? 'end' : 'start', formatRatio(ratio)),
    ];
  };
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}" role="img">`,
    '<title>Cairn against its peers. Above 1, Cairn is better.</title>',
    `<desc>${escapeXml(rows.map(describe).join('\n'))}</desc>`,
    `<style>${style}\n</style>`,
    `<rect class="page" width="${width}" height="${height}" rx="6"/>`,
    text(margin, 24, 'start', 'How many times better Cairn does than its peer, on a logarithmic axis', 'small'),
    text(center - 8, 24, 'end', '← the peer is better', 'small'),
    text(center + 8, 24, 'start', 'Cairn is better →', 'small'),
    ...ticks.flatMap(drawTick),
    ...rows.flatMap(drawRow),
    '</svg>\n',
  ].join('\n');
}

function describe({ job, measure, ours, theirs, peer, ratio, conditions }: ComparisonRow): string {
  return `${job}, ${measure}: ${ours} against ${theirs} of ${peer}, which is ${formatRatio(ratio)}. ${conditions}`;
}

function text(x: number, y: number, anchor: 'start' | 'middle' | 'end', content: string, kind?: 'small'): string {
  return `<text${kind ? ` class="${kind}"` : ''} x="${x}" y="${y}" text-anchor="${anchor}">${escapeXml(content)}</text>`;
}

function capitalize(words: string): string {
  return words.charAt(0).toUpperCase() + words.slice(1);
}

function escapeXml(content: string): string {
  return content.replaceAll('&', '&amp;').replaceAll('<', '&lt;');
}
