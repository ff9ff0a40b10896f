// Recognizes requests for the side files that readers look for beside a file, such as overviews and indexes. A link that answered
// them with its own content would have that parsed as the side file. GDAL then opens `.ovr`, `.ovr.ovr` and so on.

import { posix } from 'node:path';

/** GDAL's overviews, masks and metadata, which follow a whole file name. */
const appended = /\.\w+\.(ovr|msk|aux|aux\.xml|vat\.dbf)$/;
/** GDAL's side files, including world files and the parts of a shapefile, and the indexes of htslib. */
const dedicated =
  /\.(ovr|msk|aux|aux\.xml|rrd|wld|(tf|tiff?|pg|png|jg|jp|jpe?g|j2|jp2|gf|gif|bp|bmp)w|prj|rpc|csvt|shx|dbf|cpg|qix|bai|crai|csi|tbi|fai|gzi)$/;
/** GDAL also looks for these, but they are ordinary names for any other reader. */
const generic = /\.(xml|txt|tab|hdr|dim|pass)$/;
/** The metadata of satellite images. */
const imagery = /(\.(imd|rpb|pvl)|_(rpc|mtl)\.txt|^metadata\.dim)$/;
/** Formats that are usually read with GDAL, which applications can give another user agent. */
const raster = /^\.(tiff?|jp2|ntf)$/;

/** `name` is the last segment of the request's path, and `ownName` that of the link as it was issued. Both are decoded. */
export function isSideFile(name: string, ownName: string, isGdal: boolean): boolean {
  const [wanted, own] = [name.toLowerCase(), posix.parse(ownName.toLowerCase())];
  if (wanted === own.base) return false;
  // A program may rename a side file that has a link of its own.
  if (own.ext !== '' && wanted.endsWith(own.ext) && !wanted.startsWith(own.base)) return false;
  if (appended.test(wanted) || imagery.test(wanted)) return true;
  // GDAL also reads the whole response for the directory, as a listing.
  if (isGdal || raster.test(own.ext)) return wanted === '' || dedicated.test(wanted) || generic.test(wanted);
  return wanted.startsWith(`${own.name}_metadata.`) || (wanted.startsWith(`${own.name}.`) && dedicated.test(wanted));
}
