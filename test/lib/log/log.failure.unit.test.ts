import { setImmediate } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { CairnError, errorCode } from '../../../src/base/errors.js';
import type { OpenFile } from '../../../src/lib/log/file-system.js';
import type { RecordPlace } from '../../../src/lib/log/record.js';
import { FaultFileSystem, type Operation } from '../../support/disk/fault-file-system.js';
import { append, idsOf, numbered, openLog, payloadOf, readPayload, segmentPath } from './harness.js';

/** Files whose next write reaches the disk but still reports failure. */
class DeceitfulFileSystem extends FaultFileSystem {
  failsNextWrite = false;
  failsCuts = false;

  override async create(path: string): Promise<OpenFile> {
    const file = await super.create(path);
    return {
      ...file,
      write: async (pieces, position) => {
        await file.write(pieces, position);
        if (!this.failsNextWrite) return;
        this.failsNextWrite = false;
        throw new CairnError('no_space', 'the disk is full');
      },
      truncate: async (size) => {
        if (this.failsCuts) throw new CairnError('storage', 'the file cannot be cut');
        await file.truncate(size);
      },
    };
  }
}

/** One sync fails and drops the dirty bytes; concurrent and later syncs report success. */
class SyncFailsOnce extends FaultFileSystem {
  failsNext = false;

  override async create(path: string): Promise<OpenFile> {
    const file = await super.create(path);
    const sync = async () => {
      if (!this.failsNext) return file.sync();
      this.failsNext = false;
      this.inject = () => 'io_error';
      const failed = file.sync();
      this.inject = () => undefined;
      return failed;
    };
    return { ...file, sync };
  }
}

/** Files with slow syncs. */
class CountsSyncs extends FaultFileSystem {
  concurrencyMax = 0;
  #concurrency = 0;

  override async create(path: string): Promise<OpenFile> {
    const file = await super.create(path);
    const sync = async () => {
      this.concurrencyMax = Math.max(this.concurrencyMax, ++this.#concurrency);
      await setImmediate();
      await file.sync();
      this.#concurrency--;
    };
    return { ...file, sync };
  }
}

const failing = (wanted: Operation['name'], fault: 'io_error' | 'no_space') => (operation: Operation) =>
  operation.name === wanted ? fault : undefined;

describe('a failed write', () => {
  it.each([{ cut: 'works' }, { cut: 'fails' }])(
    'leaves no record, not even intact ones after a shorter record, when the truncation $cut',
    async ({ cut }) => {
      const fs = new DeceitfulFileSystem();
      fs.failsCuts = cut === 'fails';
      const { log } = await openLog(fs);
      await append(log, numbered(1));
      fs.failsNextWrite = true;
      // Record 2 is longer than 5 will be, so 3 and 4 stay intact after it and could be replayed.
      const rejected = await Promise.allSettled([
        append(log, numbered(2, 3000)),
        append(log, numbered(3, 0)),
        append(log, numbered(4, 0)),
      ]);
      expect(rejected.map((result) => result.status === 'rejected' && result.reason.code)).toEqual(
        Array(3).fill('no_space'),
      );
      await append(log, numbered(5, 10));
      expect(log.segments()).toHaveLength(cut === 'works' ? 1 : 2);
      log.roll();
      await append(log, numbered(6));
      await log.close();

      const again = await openLog(fs);
      expect(idsOf(again.visited)).toEqual([1, 5, 6]);
      const scanned: number[] = [];
      for (const { id } of again.log.segments().filter(({ sealed }) => sealed)) {
        const report = await again.log.scan(id, (record) => void scanned.push(...idsOf([record])));
        expect(report.damagedBytes).toBe(0);
      }
      expect(scanned).toEqual([1, 5]);
      await again.log.close();
    },
  );

  it('is reported to the observer of each record in order, like a success', async () => {
    const fs = new DeceitfulFileSystem();
    const { log } = await openLog(fs);
    await append(log, numbered(0));
    const events: string[] = [];
    const observer = (name: string) => ({
      durable: (index: number, { segment }: RecordPlace) => void events.push(`${name} ${index} in ${segment}`),
      failed: (index: number, error: unknown) => void events.push(`${name} ${index} ${errorCode(error)}`),
    });
    fs.failsNextWrite = true;
    log.enqueue(numbered(1, 9000), observer('first'), 7);
    log.enqueue(numbered(2), observer('first'), 8);
    await expect(append(log, numbered(3))).rejects.toMatchObject({ code: 'no_space' });
    log.enqueue(numbered(4), observer('second'), 0);
    log.enqueue(numbered(5, 9000), observer('second'), 1);
    await append(log, numbered(6));
    expect(events).toEqual(['first 7 no_space', 'first 8 no_space', 'second 0 in 1', 'second 1 in 1']);
    await log.close();
    expect(() => log.enqueue(numbered(7), observer('third'), 0)).toThrow(
      expect.objectContaining({ code: 'unavailable' }),
    );
    expect(events).toHaveLength(4);
    expect(idsOf((await openLog(fs)).visited)).toEqual([0, 4, 5, 6]);
  });

  it('is not replayed after the segment that recorded the end is removed', async () => {
    const fs = new DeceitfulFileSystem();
    fs.failsCuts = true;
    const { log } = await openLog(fs);
    await append(log, numbered(1));
    fs.failsNextWrite = true;
    await expect(append(log, numbered(2))).rejects.toMatchObject({ code: 'no_space' });
    await append(log, numbered(3));
    log.roll();
    await append(log, numbered(4));
    await log.remove(2);
    const after = await openLog(fs.crash(1));
    expect(idsOf(after.visited)).toEqual([1, 4]);
  });

  it('is not replayed if the process dies before the truncation is durable, and the next removes that segment', async () => {
    const fs = new DeceitfulFileSystem();
    fs.failsCuts = true;
    const { log } = await openLog(fs);
    await append(log, numbered(1));
    fs.failsNextWrite = true;
    await expect(append(log, numbered(2))).rejects.toMatchObject({ code: 'no_space' });
    await append(log, numbered(3));
    log.roll();
    await append(log, numbered(4));
    let dies = () => {};
    const died = new Promise<void>((resolve) => {
      dies = resolve;
    });
    const { open } = fs;
    fs.open = async (path, mode) => {
      const file = await open.call(fs, path, mode);
      if (file === undefined || path !== segmentPath(1)) return file;
      const sync = () => {
        dies();
        return new Promise<never>(() => {});
      };
      return { ...file, sync };
    };
    void log.remove(2);
    await died;
    fs.open = open;
    const next = await openLog(fs);
    await next.log.remove(2);
    for (let seed = 0; seed < 20; seed++) {
      expect(idsOf((await openLog(fs.crash(seed))).visited)).toEqual([1, 4]);
    }
  });

  it('of a segment header rejects, and the next append retries', async () => {
    const fs = new FaultFileSystem();
    const { log } = await openLog(fs);
    await append(log, numbered(1));
    log.roll();
    fs.inject = failing('write', 'no_space');
    await expect(append(log, numbered(2))).rejects.toMatchObject({ code: 'no_space' });
    fs.inject = failing('create', 'io_error');
    await expect(append(log, numbered(3))).rejects.toMatchObject({ code: 'storage' });
    fs.inject = () => undefined;
    const place = await append(log, numbered(4));
    expect(place.segment).toBe(4);
    for (let seed = 0; seed < 20; seed++) {
      expect(idsOf((await openLog(fs.crash(seed))).visited)).toEqual([1, 4]);
    }
  });

  it('is undone by a sync that overlaps no other', async () => {
    const fs = new CountsSyncs();
    const { log } = await openLog(fs, { durability: 'memory' });
    await append(log, numbered(1));
    fs.inject = failing('write', 'no_space');
    const rejected = append(log, numbered(2));
    const synced = Array.from({ length: 20 }, () => log.sync());
    await expect(rejected).rejects.toMatchObject({ code: 'no_space' });
    await Promise.all(synced);
    expect(fs.concurrencyMax).toBe(1);
    await log.close();
  });

  it('does not pile up segments while the disk stays full', async () => {
    const fs = new FaultFileSystem();
    const { log } = await openLog(fs);
    await append(log, numbered(1));
    fs.inject = failing('write', 'no_space');
    for (let i = 0; i < 10; i++) {
      await expect(append(log, numbered(2))).rejects.toMatchObject({ code: 'no_space' });
    }
    expect(fs.paths()).toEqual([segmentPath(1)]);
    fs.inject = () => undefined;
    const place = await append(log, numbered(3, 500));
    expect(await readPayload(log, place)).toEqual(payloadOf(3, 500));
  });
});

describe('a failed sync', () => {
  it('refuses every later append and is reported once; reads continue', async () => {
    const fs = new FaultFileSystem();
    const events: CairnError[] = [];
    const { log } = await openLog(fs, { onSyncFailure: (error) => events.push(error) });
    const place = await append(log, numbered(1));
    const { end } = log;
    fs.inject = failing('sync', 'io_error');
    const batch = [append(log, numbered(2)), append(log, numbered(3))];
    for (const appended of batch) await expect(appended).rejects.toMatchObject({ code: 'storage' });
    fs.inject = () => undefined;
    await expect(append(log, numbered(4))).rejects.toMatchObject({ code: 'storage' });
    await expect(log.remove(1)).rejects.toMatchObject({ code: 'storage' });
    await log.waitForSpace();
    expect(log.end).toEqual(end);
    expect(events.map(({ code }) => code)).toEqual(['storage']);
    expect(await readPayload(log, place)).toEqual(payloadOf(1, 100));
    await log.close();
    const { visited } = await openLog(fs.crash(3));
    expect(idsOf(visited)[0]).toBe(1);
  });

  it('also fails concurrent syncs, and seals no segment', async () => {
    const fs = new SyncFailsOnce();
    const { log } = await openLog(fs, { durability: 'memory' });
    await append(log, numbered(1));
    log.roll();
    fs.failsNext = true;
    const outcomes = await Promise.allSettled([log.sync(), log.sync(), append(log, numbered(2))]);
    expect(outcomes.map((outcome) => outcome.status === 'rejected' && errorCode(outcome.reason))).toEqual(
      Array(3).fill('storage'),
    );
    expect(fs.paths()).toEqual([segmentPath(1)]);
    for (let seed = 0; seed < 20; seed++) {
      const again = await openLog(fs.crash(seed));
      for (const { place } of again.visited) expect(await readPayload(again.log, place)).toEqual(payloadOf(1, 100));
    }
  });

  it.each(['sync', 'syncDirectory'] as const)(
    'refuses every later append if it happens while creating a segment (%s)',
    async (name) => {
      const fs = new FaultFileSystem();
      const { log } = await openLog(fs);
      fs.inject = failing(name, 'io_error');
      await expect(append(log, numbered(1))).rejects.toMatchObject({ code: 'storage' });
      fs.inject = () => undefined;
      await expect(append(log, numbered(2))).rejects.toMatchObject({ code: 'storage' });
    },
  );

  it('leaves no header that could reappear and seal a segment that has grown since', async () => {
    const fs = new FaultFileSystem();
    const { log } = await openLog(fs);
    await append(log, numbered(1));
    log.roll();
    // The new segment's contents are durable, but neither its directory entry nor that entry's removal is.
    fs.inject = failing('syncDirectory', 'io_error');
    await expect(append(log, numbered(2))).rejects.toMatchObject({ code: 'storage' });
    fs.inject = () => undefined;
    await log.close();
    const again = await openLog(fs, { from: log.end });
    expect((await append(again.log, numbered(3))).segment).toBe(1);
    for (let seed = 0; seed < 50; seed++) {
      expect(idsOf((await openLog(fs.crash(seed))).visited)).toEqual([1, 3]);
    }
  });

  it("refuses queued and later appends in 'memory' mode too", async () => {
    const fs = new FaultFileSystem();
    const { log } = await openLog(fs, { durability: 'memory' });
    await append(log, numbered(1));
    fs.inject = failing('sync', 'io_error');
    const waiting = append(log, numbered(2));
    const [synced, appended] = await Promise.allSettled([log.sync(), waiting]);
    expect([synced.status, appended.status]).toEqual(['rejected', 'rejected']);
    await expect(append(log, numbered(3))).rejects.toMatchObject({ code: 'storage' });
  });

  it('of the tail fails the open', async () => {
    const fs = new FaultFileSystem();
    const { log } = await openLog(fs);
    await append(log, numbered(1));
    const crashed = fs.crash(1);
    crashed.inject = failing('sync', 'io_error');
    await expect(openLog(crashed)).rejects.toMatchObject({ code: 'storage' });
  });

  it('of the last segment fails the close, which leaves no file open', async () => {
    const fs = new FaultFileSystem();
    const { log } = await openLog(fs, { durability: 'memory' });
    await append(log, numbered(1));
    log.roll();
    await append(log, numbered(2));
    fs.inject = failing('sync', 'io_error');
    await expect(log.close()).rejects.toMatchObject({ code: 'storage' });
    expect(fs.openPaths()).toEqual([]);
  });
});

describe('a segment that cannot be closed', () => {
  it('is still removed, and the removal is reported', async () => {
    const fs = new FaultFileSystem();
    const removed: number[] = [];
    const { log } = await openLog(fs, { onRemoved: (segment) => removed.push(segment) });
    await append(log, numbered(1));
    log.roll();
    await append(log, numbered(2));
    await log.close();
    const { open } = fs;
    fs.open = async (path, mode) => {
      const file = await open.call(fs, path, mode);
      if (file === undefined || path !== segmentPath(1)) return file;
      const close = async () => {
        throw new CairnError('storage', 'the file cannot be closed');
      };
      return { ...file, close };
    };
    const again = await openLog(fs, { onRemoved: (segment) => removed.push(segment) });
    await again.log.remove(1).catch(() => {});
    expect(removed).toEqual([1]);
    expect(again.log.segments().map(({ id }) => id)).toEqual([2]);
  });
});

describe('a system that is out of descriptors', () => {
  it('refuses the append that starts a segment, but not later ones', async () => {
    const fs = new FaultFileSystem();
    const { log } = await openLog(fs);
    const { syncDirectory } = fs;
    fs.syncDirectory = async () => {
      throw new CairnError('overloaded', 'too many open files');
    };
    await expect(append(log, numbered(1))).rejects.toMatchObject({ code: 'overloaded' });
    fs.syncDirectory = syncDirectory;
    await append(log, numbered(2));
    await log.close();
    expect(idsOf((await openLog(fs.crash(1))).visited)).toEqual([2]);
  });
});

describe('an onDurable callback that throws', () => {
  it('fails its own append and no other', async () => {
    const fs = new FaultFileSystem();
    const { log } = await openLog(fs);
    const first = append(log, numbered(1));
    const second = log.append(numbered(2), () => {
      throw new CairnError('storage', 'the index cannot be read');
    });
    const third = append(log, numbered(3));
    await first;
    await expect(second).rejects.toMatchObject({ code: 'storage' });
    const { segment, offset, length } = await third;
    expect(log.end).toEqual({ segment, offset: offset + length });
    await append(log, numbered(4));
    await log.close();
  });
});
