/** Lists the bugs to inject into backups (docs/internals/backup.md). */

/** @type {readonly import('./mutations.mjs').Mutation[]} */
export const BACKUP_MUTATIONS = [
  {
    name: 'resume-before-all-cuts',
    breaks: 'I47 a: every cut precedes every resume',
    scenario: 'writes arrive between two cuts',
    file: 'src/service/collect-capture.ts',
    find: "await this.sendAll('cut');",
    put: `return Promise.all(this.links.map(async (link) => {
      await this.send(link, 'cut');
      return (await this.send(link, 'resume')).cut;
    }));`,
  },
  {
    name: 'lapsed-pause-is-one-moment',
    breaks: 'I47 a: a node reports a change after its cut',
    scenario: 'every pause ends before the last cut',
    file: 'src/actors/snapshots/capture.ts',
    find: 'isPaused && primary.lastIndex() === this.cutIndexes[i]',
    put: 'true',
  },
  {
    name: 'cut-with-intent',
    breaks: 'I47 b: no cut has an intent',
    scenario: 'a backup meets an intent',
    file: 'src/actors/ecc/partition/partitions-to-cut.ts',
    find: 'service.hasIntents',
    put: 'false',
  },
  {
    name: 'gate-stays-open',
    breaks: 'I47 b: no transaction commits between two cuts',
    scenario: 'every pause ends before the last cut',
    file: 'src/actors/snapshots/capture.ts',
    find: 'this.gate.close();',
    put: '',
  },
  {
    name: 'cut-unconfirmed',
    breaks: 'I47 c: a cut counts only once it is committed',
    scenario: 'an uncommitted write is cut and then lost',
    file: 'src/actors/snapshots/capture.ts',
    find: 'primary?.confirm() ?? []',
    put: '[]',
  },
  {
    name: 'dropped-segment-not-copied',
    breaks: 'I47 d: a segment is copied before it is dropped',
    scenario: 'cut segments are released before they are read',
    file: 'src/core/store/snapshot/cut-segments.ts',
    find: 'segment.beforeDrop = this.copy;',
    put: '',
  },
];
