// A `StoreTrust` for tests in which nothing is lost or rolled back.

export const trusted = { state: 'trusted', async refresh() {}, refuseDeletes() {} } as const;
