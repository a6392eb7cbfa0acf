import Bytes
import Iceberg
import Parquet
import Platform
import TableRows
import TestSupport
import Testing

/// What becomes of a table's files over many versions.
struct UpkeepTests {
    private let today = StoredTable.today
    private let day = StoredTable.day

    private func storedRows(of table: StoredTable) throws -> Int {
        try table.files().reduce(0) { $0 + (try ParquetFile(unwrap(table.objects[$1.key])).rows) }
    }

    @Test func `a manifest returns the figures of its files`() throws {
        var table = StoredTable()
        try table.append([today + 5, today, -1, -2 * day, .max, today - 1])
        let files = try table.files()
        expectEqual(files.map(\.statistics.day), [.none, .day(-2), .day(19_999), .day(20_000)])
        expectEqual(files.map(\.statistics.rows), [2, 1, 1, 2])
        expectEqual(files.map(\.statistics.errorRows), [1, 0, 0, 0])
        expectEqual(files.last?.statistics.newestTimestamp, (today + 5) * 1_000)
        expectEqual(
            files.map { $0.key.split(separator: "/")[1] },
            ["undated", "before-1970", "2024-10-03", "2024-10-04"]
        )
        expectEqual(
            table.totals,
            .init(rows: 6, errorRows: 1, files: 4, bytes: files.reduce(0) { $0 + $1.byteCount })
        )
    }

    @Test(arguments: [8, 4_000, 60_000])
    func `a day never has more than 32 files, and merges lose no row`(valueBytes: Int) throws {
        var table = StoredTable()
        (table.rules.snapshots, table.rules.mergeBytes) = (2, 8 << 20)
        for _ in 0..<150 {
            try table.append([today], valueBytes: valueBytes)
            try table.keepUp()
            #expect(table.totals.files <= 32)
        }
        expectEqual(try storedRows(of: table), 150)
        expectEqual(table.totals.rows, 150)
        expectEqual(table.totals.files, Int64(try table.files().count))
    }

    @Test func `a day that gets no more rows ends as one file`() throws {
        var table = StoredTable()
        table.rules.snapshots = 2
        for index in 0..<110 {
            try table.append([index < 5 ? today - day : today])
            try table.keepUp()
        }
        expectEqual(
            try table.files().filter { $0.statistics.day == .day(19_999) }.map(\.statistics.rows),
            [5]
        )
    }

    @Test func `files of thousands of days end in few manifests, of which the open one is small`()
        throws
    {
        var table = StoredTable()
        table.rules.snapshots = 2
        for commit: Int64 in 0..<170 {
            try table.append((0..<16).map { today - (16 * commit + $0) * day }, days: 17)
            try table.keepUp()
        }
        let manifests = try table.contents().manifests
        expectEqual(manifests.reduce(0) { $0 + $1.fileCount }, 2_720)
        #expect(manifests[0].fileCount <= 528)
        #expect(manifests.count <= 8)
        #expect(manifests.contains { $0.fileCount > 2_000 })
    }

    @Test func `days beyond a commit's limit share an unpartitioned file`() throws {
        var table = StoredTable()
        for _ in 0..<8 { try table.append((0..<10).map { today - $0 * day }, days: 2) }
        try table.keepUp()
        expectEqual(try table.contents().manifests.map(\.spec), [.byDay, .unpartitioned])
        expectEqual(try table.files().map(\.statistics.rows), [8, 72])
    }

    @Test func `retention drops whole files, and their snapshots after the grace time`() throws {
        var table = StoredTable()
        try table.append([today - 3 * day, today - day, today - day + 10, -1])
        let (contents, cutoff) = (try table.contents(), today - day + 5)
        expectEqual(Upkeep.manifests(of: contents, before: today - 3 * day), [])
        let entry = try unwrap(Upkeep.manifests(of: contents, before: cutoff).first)
        let expired = Upkeep.files(of: try table.manifest(entry), before: cutoff)
        expectEqual(expired.map(\.statistics.day), [.day(19_997)])
        var draft = table.draft(after: contents)
        draft.rewrite(entry, try table.manifest(entry), removing: expired)
        table.commit(draft, .delete)
        expectEqual(try storedRows(of: table), 3)
        #expect(try table.reachable().contains(expired[0].key))

        table.now += table.rules.graceMilliseconds.rawValue + 1
        table.commit(table.draft(after: try table.contents()), .replace)
        #expect(try !table.reachable().contains(expired[0].key))
        expectEqual(try table.metadata().snapshots(outdatedBy: table.now), 0)
    }

    @Test func `a relocated table names only its new place`() throws {
        var table = StoredTable()
        for _ in 0..<3 { try table.append([today]) }
        table.location = "file:///new"
        let contents = try table.contents()
        var draft = table.draft(after: contents)
        for entry in contents.manifests { draft.rewrite(entry, try table.manifest(entry)) }
        table.commit(draft, .replace)
        let json = String(
            decoding: try unwrap(table.objects[table.heads[3].key]).array,
            as: UTF8.self
        )
        #expect(json.contains("file:///new/manifests/4-") && !json.contains("s3://"))
        expectEqual(try storedRows(of: table), 3)
    }

    @Test func `the times of snapshots ascend, whatever the clock does`() throws {
        var table = StoredTable()
        for step in [0, -day, 0] {
            table.now += step
            try table.append([today])
        }
        expectEqual(
            try table.metadata().snapshots.map(\.milliseconds),
            [today, today + 1, today + 2]
        )
    }

    @Test(arguments: 1...4 as ClosedRange<UInt64>)
    func `a sweep keeps every version from its base on, and in the end nothing else`(
        seed: UInt64
    ) throws {
        var (table, random) = (StoredTable(), SeededGenerator(seed: seed))
        table.rules.snapshots = 5
        var base = 0
        for _ in 0..<60 {
            if Int.random(in: 0..<4, using: &random) == 0 {
                try table.append([today], isAccepted: false)
            }
            try table.append([today, today - .random(in: 0..<3, using: &random) * day])
            try table.keepUp()
            guard Int.random(in: 0..<6, using: &random) == 0 else { continue }
            base = .random(in: base..<table.heads.count, using: &random)
            try table.sweep(keeping: Bool.random(using: &random) ? table.heads[base] : nil)
            for head in table.heads[base...] {
                expectEqual(try table.reachable(from: head).subtracting(table.objects.keys), [])
            }
        }
        table.objects["notes.txt"] = ByteSlice("not ours")
        try table.sweep(keeping: table.heads.last)
        expectEqual(Set(table.objects.keys).subtracting(try table.reachable()), ["notes.txt"])
        expectEqual(try storedRows(of: table), 120)
    }

    @Test func `the files of an uncommitted next version are not garbage yet`() throws {
        var table = StoredTable()
        try table.append([today])
        let before = Set(table.objects.keys)
        try table.append([today], isAccepted: false)
        let garbage = Garbage(head: try table.metadata(), base: try table.metadata())
        let verdicts = Set(table.objects.keys).subtracting(before).map(garbage.verdict(on:))
        expectEqual(verdicts, Array(repeating: .ahead(version: 2), count: 4))
    }

    @Test(arguments: [
        "1-a-0-0-ff.parquet.tmp", "01-a-0-0-ff.parquet", "1-A-0-0-ff.avro", "1-a-0-ff.avro", "",
    ])
    func `a name that we do not write is no file of the table`(name: String) {
        expectEqual(TableFile(path: "data/x/" + name), nil)
    }
}
