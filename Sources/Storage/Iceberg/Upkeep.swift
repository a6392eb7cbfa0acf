import Platform
import TableRows

/// Decides which files and manifests of a table are merged, sealed or dropped.
///
/// Eight files of one day, schema and size class become one, so a row is copied once per class and
/// a day has at most seven files of each. When a day or a schema no longer gets rows, all its small
/// files are merged.
package struct Upkeep: Sendable {
    private static let fanIn = 8
    /// The upper bounds of the size classes but the last.
    private static let classBytes: [Int64] = [32 << 10, 256 << 10, 2 << 20]
    /// A day without new rows in this many versions is closed.
    private static let idleVersions: Int64 = 100
    private static let sealedFiles = 64
    private static let maxOpenFiles = 512
    /// Sealed manifests are merged below each of these numbers of files.
    private static let manifestClasses: [Int64] = [512, 4_096]

    /// The limit on the bytes that one version merges.
    package var mergeBytes: Int64 = 64 << 20
    package var snapshots = 100
    /// How long a file stays after the last listed snapshot has named it, for queries that have begun.
    package var graceMilliseconds: Milliseconds = 3_600_000

    package init() {}

    /// A larger file is never merged again.
    private var finalBytes: Int64 { mergeBytes / 3 }

    // MARK: Data files

    /// The open manifests that may have files to merge.
    package func manifestsToCheck(in table: TableContents) -> [ManifestFile] {
        table.manifests.filter {
            $0.file.version > table.version &- 16 && $0.fileCount > 1
                && table.openManifest(schemaID: $0.file.schemaID, spec: $0.spec) == $0
        }
    }

    /// The groups of files that are due to become one file each.
    package func merges(in manifest: Manifest, of table: TableContents) -> [[DataFile]] {
        let isOutdated = manifest.schemaID != table.metadata.columns.schemaID
        var total: Int64 = 0
        return Self.byDay(manifest.files).flatMap { day -> [[DataFile]] in
            let small = day.filter { $0.byteCount < finalBytes }
            if isOutdated || Self.isIdle(day, for: Self.idleVersions, at: table.version) {
                return [small]
            }
            return Dictionary(grouping: small) { file in
                Self.classBytes.count { $0 <= file.byteCount }
            }
            .sorted { $0.key < $1.key }.map(\.value)
            .filter { $0.count >= Self.fanIn || $0.reduce(0) { $0 + $1.byteCount } > mergeBytes }
        }.filter { $0.count > 1 }.compactMap { due in
            var bytes: Int64 = 0
            let fitting = due.prefix {
                bytes += $0.byteCount
                return bytes <= mergeBytes
            }
            total += fitting.reduce(0) { $0 + $1.byteCount }
            return total <= mergeBytes ? Array(fitting) : nil
        }
    }

    /// Splits off the files that no merge will need, so that a commit rewrites a small manifest.
    func sealing(_ files: [DataFile], at version: Int64) -> (open: [DataFile], sealed: [DataFile]) {
        var sealed = Self.byDay(files).flatMap { day in
            Self.isIdle(day, for: 2 * Self.idleVersions, at: version)
                ? day : day.filter { $0.byteCount >= finalBytes }
        }
        if files.count - sealed.count > Self.maxOpenFiles {
            sealed = Array(files.prefix(files.count - Self.maxOpenFiles / 2))
        }
        guard sealed.count >= Self.sealedFiles else { return (files, []) }
        let names = Set(sealed.map(\.file))
        return (files.filter { !names.contains($0.file) }, sealed)
    }

    private static func byDay(_ files: [DataFile]) -> [[DataFile]] {
        Dictionary(grouping: files, by: \.statistics.day).sorted { $0.key < $1.key }.map(\.value)
    }

    private static func isIdle(_ files: [DataFile], for versions: Int64, at version: Int64) -> Bool
    {
        files.allSatisfy { $0.file.version <= version &- versions }
    }

    // MARK: Manifests

    /// Sealed manifests that are due to become one; empty if none are.
    package func manifestsToMerge(in table: TableContents) -> [ManifestFile] {
        var groups: [[Int32]: [ManifestFile]] = [:]
        var opened: Set<[Int32]> = []
        for entry in table.manifests where entry.fileCount > 0 {
            let kind = [entry.file.schemaID, entry.spec.rawValue]
            guard !opened.insert(kind).inserted,
                let size = Self.manifestClasses.firstIndex(where: { entry.fileCount < $0 })
            else { continue }
            let key = kind + [Int32(size)]
            groups[key, default: []].append(entry)
            if let due = groups[key], due.count == Self.fanIn { return due }
        }
        return []
    }

    // MARK: Retention

    /// The manifests that may have files whose rows are all older than that time.
    package static func manifests(
        of table: TableContents,
        before milliseconds: Int64
    ) -> [ManifestFile] {
        table.manifests.filter { entry in
            let oldest = entry.days.map { Int64($0.lowerBound) * 86_400_000 } ?? .max
            return entry.fileCount > 0 && (entry.spec == .unpartitioned || oldest < milliseconds)
        }
    }

    /// The files whose rows are all older than that time; a row without a timestamp has no age.
    package static func files(of manifest: Manifest, before milliseconds: Int64) -> [DataFile] {
        manifest.files.filter { file in
            file.statistics.rowsWithoutTimestamp == 0
                && file.statistics.newestTimestamp.map { $0 / 1_000 < milliseconds } == true
        }
    }
}
