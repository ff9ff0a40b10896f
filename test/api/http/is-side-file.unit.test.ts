import { expect, it } from 'vitest';
import { isSideFile } from '../../../src/api/http/is-side-file.js';

/** What GDAL 3.13 requests beside `map.tif`. */
const probed = `map.tab map.tfw map.TFW map.tifw map.wld map.tif.aux.xml map.aux map.tif.aux map.tif.ovr map.tif.msk map.xml map.IMD
  map.RPB map.pvl map_rpc.txt map_MTL.txt METADATA.DIM map_metadata.xml map.rpc map.pass summary.txt map.tif.vat.dbf map.hdr`;

it.each(['map.tif', 'other.tif', 'abc123'])('gives GDAL only the image of a link that ends in %s', (own) => {
  const names = ['map.tif', '', ...probed.split(/\s+/)];
  expect(names.filter((name) => !isSideFile(name, own, true))).toEqual(['map.tif']);
});

it.each([
  { own: 'map.tif', name: 'other.xml', want: true },
  { own: 'abc123', name: 'map.IMD', want: true },
  { own: 'map.tif', name: 'map.aux', want: true },
  { own: 'map.tif.ovr', name: 'map.tif.ovr.ovr', want: true },
  { own: 'reads.bam', name: 'reads.bam.bai', want: true },
  { own: 'map.tif.ovr', name: 'other.tif.ovr', want: false },
  { own: 'build.log', name: 'build.txt', want: false },
  { own: 'abc123', name: 'paper.aux', want: false },
  { own: 'abc123', name: 'abc123.xml', want: false },
])('$name beside $own, for other readers: $want', ({ own, name, want }) => {
  expect(isSideFile(name, own, false)).toBe(want);
});
