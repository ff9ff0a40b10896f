import { afterEach, describe, expect, it } from 'vitest';
import { SimulatedCluster, type SimulatedNode } from '../support/cluster-nodes.js';

let cluster: SimulatedCluster;
afterEach(() => cluster.close());

async function threeNodes(): Promise<SimulatedNode[]> {
  cluster = await SimulatedCluster.start('a', 'b', 'c');
  expect(cluster.stewards).toEqual(['a']);
  return cluster.started;
}

const statesSeenBy = (node: SimulatedNode) => node.nodes.list().map(({ nodeId, state }) => `${nodeId} ${state}`);
const statesKnownTo = async (node: SimulatedNode) =>
  (await node.member.known()).map(({ nodeId, state }) => `${nodeId} ${state}`);

describe('the nodes of a cluster', () => {
  it('know each other, and any of them how each is', async () => {
    for (const node of await threeNodes()) {
      expect(statesSeenBy(node)).toEqual(['a online', 'b online', 'c online']);
      const known = await node.member.known();
      expect(known.map(({ heartbeat }) => heartbeat?.stats)).toEqual(cluster.started.map(({ stats }) => stats));
    }
    expect(cluster.errors).toEqual([]);
  });

  it('see that one does not answer, and that it is back', async () => {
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

  it('hear at once of one that was stopped properly', async () => {
    const [a, b] = await threeNodes();
    await a!.close();
    await cluster.pass(2000);
    expect(statesSeenBy(b!)).toEqual(['a offline', 'b online', 'c online']);
    expect(cluster.stewards).toEqual(['b']);
  });

  it('stop in time when the metadata does not answer', async () => {
    const [, b] = await threeNodes();
    cluster.kv.txn = () => new Promise(() => {});
    const closing = b!.member.close();
    b!.clock.advance(3000);
    await closing;
  });

  it('write the capacity anew when it has changed by much', async () => {
    const [a, b] = await threeNodes();
    b!.stats = { ...b!.stats, capacityBytes: 1050 };
    await cluster.pass(4000);
    expect(a!.nodes.find('b')?.capacityBytes).toBe(1000);
    b!.stats = { ...b!.stats, capacityBytes: 1200 };
    await cluster.pass(4000);
    expect(a!.nodes.find('b')?.capacityBytes).toBe(1200);
  });

  it('do not take each other for lost when all of them slept', async () => {
    const [a, ...others] = (await threeNodes()) as [SimulatedNode, ...SimulatedNode[]];
    const before = a.nodes.list();
    for (const { clock } of [a, ...others]) clock.advance(3_600_000);
    await cluster.pass(6000);
    expect(a.nodes.list()).toEqual(before);
  });
});

describe('a name', () => {
  it('belongs to the node that has it, until that is offline', async () => {
    const [a, , c] = await threeNodes();
    await cluster.add('c', 'http://other:9000');
    await cluster.pass(4000);
    expect(cluster.errors).toContainEqual(expect.objectContaining({ code: 'already_exists' }));
    expect(a!.nodes.find('c')?.url).toBe('http://c:9000');
    c!.isFrozen = true;
    await cluster.pass(25_000);
    expect(a!.nodes.find('c')).toMatchObject({ url: 'http://other:9000', state: 'online' });
  });

  it('is free when its node was removed, and the node stays away until it is started again', async () => {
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

describe('a steward', () => {
  it('that is lost has a successor, whose word counts', async () => {
    const [a, b] = (await threeNodes()) as [SimulatedNode, SimulatedNode];
    a.isFrozen = true;
    await cluster.pass(6000);
    expect(cluster.stewards).toEqual(['a']);
    await cluster.pass(6000);
    // Its clock stands still, so the first one believes that it is still the steward.
    expect(cluster.stewards).toEqual(['a', 'b']);
    expect([a.member.turn, b.member.turn]).toEqual([1, 2]);
    await a.nodes.setOnline('c', false, [a.member.compare()]);
    expect(statesSeenBy(b)).toContain('c online');
    await b.nodes.setOnline('c', false, [b.member.compare()]);
    expect(statesSeenBy(b)).toContain('c offline');
    a.isFrozen = false;
    await cluster.pass(2000);
    expect(cluster.stewards).toEqual(['b']);
    expect(() => a.member.compare()).toThrow('does not look after');
  });

  it('does not answer those who mean another', async () => {
    const [a, b] = await threeNodes();
    await expect(a!.member.reports(2)).rejects.toMatchObject({ code: 'unavailable' });
    await expect(b!.member.reports(1)).rejects.toMatchObject({ code: 'unavailable' });
    await expect(a!.member.heartbeat(1, 'd', a!.stats)).rejects.toMatchObject({ code: 'not_found' });
  });

  it('that nobody reaches takes nobody for lost, and leaves its office to another', async () => {
    const [a, b, c] = (await threeNodes()) as [SimulatedNode, SimulatedNode, SimulatedNode];
    a.isDeaf = true;
    for (let seconds = 0; seconds < 60; seconds++) {
      await cluster.pass(1000);
      expect(statesSeenBy(c)).toEqual(['a online', 'b online', 'c online']);
    }
    expect(cluster.stewards).toEqual(['b']);
    expect(cluster.errors.at(-1)).toMatchObject({
      message: expect.stringContaining('reach this one at http://a:9000?'),
    });
    await b.close();
    for (let seconds = 0; seconds < 60; seconds++) {
      await cluster.pass(1000);
      expect(statesSeenBy(c)).toEqual(['a online', 'b offline', 'c online']);
    }
    expect(cluster.stewards).toEqual(['c']);
  });

  it('that is alone takes the others for lost after a while', async () => {
    const [a, ...others] = (await threeNodes()) as [SimulatedNode, ...SimulatedNode[]];
    for (const other of others) other.isFrozen = true;
    await cluster.pass(35_000);
    expect(statesSeenBy(a)).toEqual(['a online', 'b offline', 'c offline']);
    for (const other of others) other.isFrozen = false;
    await cluster.pass(4000);
    expect(statesSeenBy(a)).toEqual(['a online', 'b online', 'c online']);
  });

  it('keeps its office when the metadata could not be reached for a while', async () => {
    const [, b] = await threeNodes();
    // What `b` sees of the steward's row is old, but it knows that.
    await b!.rows.close();
    await cluster.pass(20_000);
    expect(cluster.stewards).toEqual(['a']);
  });
});
