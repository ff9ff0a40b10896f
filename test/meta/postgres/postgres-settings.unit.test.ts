import { expect, it } from 'vitest';
import { postgresSettings } from '../../../src/meta/postgres/postgres-settings.js';

const variables = { PGHOST: 'h', PGPORT: '1', PGUSER: 'u', PGPASSWORD: 'p', PGDATABASE: 'd' };

it.each([
  ['postgres://', { host: 'h', port: 1, user: 'u', password: 'p', database: 'd' }],
  ['postgresql://a:b%2F%40@db:2/e', { host: 'db', port: 2, user: 'a', password: 'b/@', database: 'e' }],
  ['postgres://[::1]/e?password=a+b', { host: '::1', password: 'a+b', ssl: { host: '::1' } }],
  ['postgres://a@/e?host=/run/postgresql', { host: '/run/postgresql', user: 'a', ssl: false }],
  ['postgres://db?sslmode=disable&connect_timeout=3', { ssl: false, connectionTimeoutMillis: 3000 }],
])('reads %s, and takes the rest from the variables', (url, client) => {
  expect(postgresSettings(url, variables)).toMatchObject([{ client }]);
});

it.each([
  ['postgres://u:p,q@a:1,[::1]:2,c/d', {}, 'a:1 ::1:2 c:5432'],
  ['postgres://a,b', { PGPORT: '7' }, 'a:7 b:7'],
  ['postgres://', { PGHOST: 'a,b', PGPORT: '1,2' }, 'a:1 b:2'],
])('reads the hosts of %s with %j', (url, given, hosts) => {
  expect(
    postgresSettings(url, given)
      .map(({ client }) => `${client.host}:${client.port}`)
      .join(' '),
  ).toBe(hosts);
});

it.each([
  ['host=db password=secret', {}, 'expected postgres://'],
  ['postgres://u:12/secret@db/d', {}, 'percent-encoded'],
  ['postgres://u:12?secret@db/d', {}, 'percent-encoded'],
  ['postgres://u:secret@a,b,c/d?port=1,2', {}, 'one for each host'],
  ['postgres://u:secret@db?ssl=true', {}, '"ssl"'],
  ['postgres://db?sslmode=verify_full', {}, 'sslmode=verify_full'],
  ['postgres://db?sslmode=verify-ca', {}, 'sslrootcert'],
  ['postgres://db?sslcert=c', {}, 'sslkey'],
  ['postgres://db', { PGGSSENCMODE: 'require' }, 'PGGSSENCMODE=require'],
  ['postgres://db', { PGSERVICE: 'main' }, 'PGSERVICE'],
])('refuses %s with %j by name, without the password', (url, given, named) => {
  const read = () => postgresSettings(url, given);
  expect(read).toThrow(expect.objectContaining({ code: 'invalid_argument', message: expect.stringContaining(named) }));
  expect(read).not.toThrow('secret');
});
