import { describe, expect, it } from 'vitest';
import { bucketAddress } from '../../../../src/lib/object-store/s3/bucket-address.js';

type Variables = Readonly<Record<string, string>>;

const address = (url: string, variables: Variables = {}, profile: Variables = {}) =>
  bucketAddress(url, { variables, profile, services: {} });
const local = { AWS_ENDPOINT_URL: 'http://127.0.0.1:8333' };

describe('bucketAddress', () => {
  it.each<[string, Variables, string]>([
    ['s3://photos', local, 'http://127.0.0.1:8333/photos/'],
    ['s3://photos/a/b/', local, 'http://127.0.0.1:8333/photos/a/b/'],
    ['s3://photos//a%20b', { ...local, AWS_ENDPOINT_URL_S3: 'https://[::1]:1' }, 'https://[::1]:1/photos/a b/'],
    ['s3://photos?endpoint=http://store:9&style=virtual', local, 'http://photos.store:9/'],
    ['s3://photos', { AWS_REGION: 'eu-west-1' }, 'https://photos.s3.eu-west-1.amazonaws.com/'],
    ['s3://my.photos?region=eu-west-1', {}, 'https://s3.eu-west-1.amazonaws.com/my.photos/'],
    ['s3://photos/a?endpoint=http://store/path/', {}, 'http://store/path/photos/a/'],
    ['s3://photos?endpoint=http://store/path&style=virtual', {}, 'http://photos.store/path/'],
    ['s3://photos?region=cn-north-1', {}, 'https://photos.s3.cn-north-1.amazonaws.com.cn/'],
    [
      's3://photos?region=us-east-2',
      { AWS_USE_FIPS_ENDPOINT: 'true' },
      'https://photos.s3-fips.us-east-2.amazonaws.com/',
    ],
    [
      's3://photos?region=us-east-2',
      { AWS_USE_DUALSTACK_ENDPOINT: 'true' },
      'https://photos.s3.dualstack.us-east-2.amazonaws.com/',
    ],
  ])('%s with %j is %s', (url, variables, want) => {
    const { origin, path, folder } = address(url, variables);
    expect(origin.origin + path + folder).toBe(want);
  });

  it('takes the region from the URL, then the environment, then the profile', () => {
    const profile = { region: 'c', endpoint_url: 'http://store' };
    expect(address('s3://photos?region=a', { AWS_REGION: 'b' }, profile).region).toBe('a');
    expect(address('s3://photos', { AWS_DEFAULT_REGION: 'b' }, profile).region).toBe('b');
    expect(address('s3://photos', {}, profile)).toMatchObject({ region: 'c', origin: new URL('http://store') });
    expect(address('s3://photos', local).region).toBe('us-east-1');
  });

  it.each([
    'photos',
    'http://photos',
    's3://',
    's3://a',
    's3://key:secret@photos',
    's3://photos:80',
    's3://photos?region=a&region2=b',
    's3://photos?endpoint=store:9000',
    's3://photos?endpoint=http://key:secret@store',
    's3://photos?checksum=sha1',
    's3://photos?sse=yes',
    's3://photos?sse=AES256&kms-key=a',
    's3://photos?kms-key=',
    's3://photos?storage-class=GLACIER',
    's3://photos?storage-class=a%0Ab',
    's3://photos?endpoint=http://127.0.0.1&style=virtual',
    's3://photos?style=other',
    's3://photos/100%',
    `s3://photos/${'a'.repeat(600)}`,
  ])('refuses %s', (url) => {
    expect(() => address(url, local)).toThrow(
      expect.objectContaining({ code: 'invalid_argument', message: expect.not.stringContaining('secret') }),
    );
  });

  it('requires an endpoint or a region', () => {
    expect(() => address('s3://photos')).toThrow(/AWS_ENDPOINT_URL.*AWS_REGION/);
  });
});
