import { afterEach, describe, expect, it } from 'vitest';
import { SimulatedCluster, type SimulatedNode } from '../support/cluster/cluster-nodes.js';

let cluster: SimulatedCluster;
afterEach(() => cluster.close());

async function threeNodes(): Promise<SimulatedNode[]> {
  cluster = await SimulatedCluster.start('a', 'b', 'c');
  expect(cluster.coordinators).toEqual(['a']);
  return cluster.started;
}

const statesSeenBy = (node: SimulatedNode) => node.nodes.list().map(({ nodeId, state }) => `${nodeId} ${state}`);
const statesKnownTo = async (node: SimulatedNode) =>
  (await node.member.known()).map(({ nodeId, state }) => `${nodeId} ${state}`);

describe('the nodes of a cluster', () => {
  it('see each other, and any of them reports the state of all', async () => {
    for (const node of await threeNodes()) {
      expect(statesSeenBy(node)).toEqual(['a online', 'b online', 'c online']);
      const known = await node.member.known();
      expect(known.map(({ heartbeat }) => heartbeat?.stats)).toEqual(cluster.started.map(({ stats }) => stats));
    }
    expect(cluster.errors).toEqual([]);
  });

  it('detect that a node has stopped responding, and that it is back', async () => {
    const [a, b, c] = (await threeNodes()) as [SimulatedNode, SimulatedNode, SimulatedNode];
    c.isFrozen = true;
    await cluster.pass(5000);
    expect(await statesKnownTo(b)).toEqual(['a online', 'b online', 'c online']);
    await cluster.pass(3000);
    expect(await statesKnownTo(b)).toEqual(['a online', 'b online', 'c suspect']);
    expect(statesSeenBy(b)).toContain('c online');
    await cluster.pass(15_000);
    expect(statesSeenBy(b)).toEqual(['a online', 'b online', 'c offline']);
    c.isFrozen = false;
    await cluster.pass(4000);
    expect(statesSeenBy(a)).toEqual(['a online', 'b online', 'c online']);
    expect(await statesKnownTo(b)).toEqual(['a online', 'b online', 'c online']);
  });

  it('register a new address only after the repair for the old one has begun', async () => {
    const [a, b, c] = (await threeNodes()) as [SimulatedNode, SimulatedNode, SimulatedNode];
    const urlsOf = () => a.nodes.list().map(({ url, isOnline }) => isOnline && url);
    cluster.beforeAddressChange = () => Promise.reject(new Error('no metadata'));
    await Promise.all([b.close(), c.close()]);
    await cluster.add('b');
    await cluster.add('c', 'http://moved:9000');
    await cluster.pass(4000);
    expect(urlsOf()).toEqual(['http://a:9000', 'http://b:9000', false]);
    cluster.beforeAddressChange = async () => {};
    await cluster.pass(4000);
    expect(urlsOf()).toEqual(['http://a:9000', 'http://b:9000', 'http://moved:9000']);
  });

  it('see a clean shutdown immediately', async () => {
    const [a, b] = await threeNodes();
    await a!.close();
    await cluster.pass(2000);
    expect(statesSeenBy(b!)).toEqual(['a offline', 'b online', 'c online']);
    expect(cluster.coordinators).toEqual(['b']);
  });

  it('stop in time when the metadata does not respond', async () => {
    const [, b] = await threeNodes();
    cluster.kv.txn = () => new Promise(() => {});
    const closing = b!.member.close();
    b!.clock.advance(3000);
    await closing;
  });

  it('update their capacity after a large change', async () => {
    const [a, b] = await threeNodes();
    b!.stats = { ...b!.stats, capacityBytes: 1050 };
    await cluster.pass(4000);
    expect(a!.nodes.find('b')?.capacityBytes).toBe(1000);
    b!.stats = { ...b!.stats, capacityBytes: 1200 };
    await cluster.pass(4000);
    expect(a!.nodes.find('b')?.capacityBytes).toBe(1200);
  });

  it('do not declare each other offline after all of them were paused', async () => {
    const [a, ...others] = (await threeNodes()) as [SimulatedNode, ...SimulatedNode[]];
    const before = a.nodes.list();
    for (const { clock } of [a, ...others]) clock.advance(3_600_000);
    await cluster.pass(6000);
    expect(a.nodes.list()).toEqual(before);
  });
});

describe('a node id', () => {
  it('cannot be taken until its node is offline', async () => {
    const [a, , c] = await threeNodes();
    await cluster.add('c', 'http://other:9000');
    await cluster.pass(4000);
    expect(cluster.errors).toContainEqual(expect.objectContaining({ code: 'already_exists' }));
    expect(a!.nodes.find('c')?.url).toBe('http://c:9000');
    c!.isFrozen = true;
    await cluster.pass(25_000);
    expect(a!.nodes.find('c')).toMatchObject({ url: 'http://other:9000', state: 'online' });
  });

  it('is free once its node is removed, and the node does not rejoin until it restarts', async () => {
    const [a, , c] = await threeNodes();
    await a!.nodes.remove('c');
    await cluster.pass(10_000);
    expect(statesSeenBy(a!)).toEqual(['a online', 'b online']);
    await c!.close();
    await cluster.add('c');
    await cluster.pass(2000);
    expect(statesSeenBy(a!)).toEqual(['a online', 'b online', 'c online']);
  });
});

describe('a coordinator', () => {
  it('that fails is replaced, and fenced off by its successor', async () => {
    const [a, b] = (await threeNodes()) as [SimulatedNode, SimulatedNode];
    a.isFrozen = true;
    await cluster.pass(6000);
    expect(cluster.coordinators).toEqual(['a']);
    await cluster.pass(6000);
    // Its clock is stopped, so the first node still believes that it is the coordinator.
    expect(cluster.coordinators).toEqual(['a', 'b']);
    expect([a.member.term, b.member.term]).toEqual([1, 2]);
    await a.nodes.setOnline('c', false, [a.member.compare()]);
    expect(statesSeenBy(b)).toContain('c online');
    await b.nodes.setOnline('c', false, [b.member.compare()]);
    expect(statesSeenBy(b)).toContain('c offline');
    a.isFrozen = false;
    await cluster.pass(2000);
    expect(cluster.coordinators).toEqual(['b']);
    expect(() => a.member.compare()).toThrow('is not the coordinator');
  });

  it('rejects calls for another term', async () => {
    const [a, b] = await threeNodes();
    await expect(a!.member.reports(2)).rejects.toMatchObject({ code: 'unavailable' });
    await expect(b!.member.reports(1)).rejects.toMatchObject({ code: 'unavailable' });
    await expect(a!.member.heartbeat(1, 'd', a!.stats)).rejects.toMatchObject({ code: 'not_found' });
  });

  it('that is unreachable resigns instead of declaring its peers offline', async () => {
    const [a, b, c] = (await threeNodes()) as [SimulatedNode, SimulatedNode, SimulatedNode];
    a.isDeaf = true;
    for (let seconds = 0; seconds < 60; seconds++) {
      await cluster.pass(1000);
      expect(statesSeenBy(c)).toEqual(['a online', 'b online', 'c online']);
    }
    expect(cluster.coordinators).toEqual(['b']);
    expect(cluster.errors.at(-1)).toMatchObject({
      message: expect.stringContaining('reach this node at http://a:9000'),
    });
    await b.close();
    for (let seconds = 0; seconds < 60; seconds++) {
      await cluster.pass(1000);
      expect(statesSeenBy(c)).toEqual(['a online', 'b offline', 'c online']);
    }
    expect(cluster.coordinators).toEqual(['c']);
  });

  it('that is the only survivor eventually declares its peers offline', async () => {
    const [a, ...others] = (await threeNodes()) as [SimulatedNode, ...SimulatedNode[]];
    for (const other of others) other.isFrozen = true;
    await cluster.pass(35_000);
    expect(statesSeenBy(a)).toEqual(['a online', 'b offline', 'c offline']);
    for (const other of others) other.isFrozen = false;
    await cluster.pass(4000);
    expect(statesSeenBy(a)).toEqual(['a online', 'b online', 'c online']);
  });

  it('stays in office after a metadata outage', async () => {
    const [, b] = await threeNodes();
    // `b` has an outdated view of the coordinator's row, and knows that it is outdated.
    await b!.rows.close();
    await cluster.pass(20_000);
    expect(cluster.coordinators).toEqual(['a']);
  });
});

it('lists a stateless node until it stops or its session ends, and again when it returns', async () => {
  cluster = await SimulatedCluster.start();
  const sessions = new Set(['a', 'b', 'c']);
  cluster.mayHaveSession = (nodeId) => sessions.has(nodeId);
  const [a, b, c] = [await cluster.add('a'), await cluster.add('b'), await cluster.add('c')];
  c.isFrozen = true;
  await cluster.pass(30_000);
  await b.close();
  await cluster.pass(2000);
  expect(statesSeenBy(a)).toEqual(['a online', 'c offline']);
  sessions.delete('c');
  await cluster.pass(4000);
  expect(statesSeenBy(a)).toEqual(['a online']);
  c.isFrozen = false;
  await cluster.pass(4000);
  expect(statesSeenBy(a)).toEqual(['a online', 'c online']);
});
