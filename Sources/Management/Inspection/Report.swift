import KafkaProtocol
import LogStorage
import Platform

/// What `chronik-server inspect` and `repair` print, and how they exit.
package struct Report {
    package enum Status: String, Sendable {
        case sound
        case damaged
        case repaired
        /// The directory could not be read, or the repair could not be written.
        case failed
        /// The node belongs to a cluster.
        case refused

        package var exitCode: Int32 {
            switch self {
            case .sound, .repaired: 0
            case .damaged: 1
            case .failed: 2
            case .refused: 3
            }
        }
    }

    private static let clusterRemedy = """
        This node belongs to a cluster, so `chronik-server repair` does not change it. Start it: it \
        fetches damaged and missing records from the other replicas. If it does not start, replace it \
        (`chronik cluster replace ID` on another node) and start it with an empty directory. \
        What no other replica has cannot be recovered: delete those records or their topic.
        """

    package private(set) var status = Status.failed
    /// The last line of the report.
    package private(set) var conclusion = ""
    private let path: String
    private var inspection: DirectoryInspection?
    private var plan: RepairPlan?
    private var quarantined: [String] = []

    package init(inspecting path: String, files: FileSystem, defaults: DirectoryInspection.Defaults)
    {
        self.path = path
        do {
            let found = try DirectoryInspection(path, files: files, defaults: defaults)
            inspection = found
            status = found.isSound ? .sound : .damaged
            let remedy =
                found.isClusterMember
                ? Self.clusterRemedy
                : "`chronik-server repair` shows what can be salvaged and what would be lost."
            conclusion = found.isSound ? "No damage found." : "The directory is damaged. " + remedy
        } catch {
            conclusion = "\(error)"
        }
    }

    /// Plans a repair; with a time, also applies it.
    package init(
        repairing path: String,
        files: FileSystem,
        defaults: DirectoryInspection.Defaults,
        applyingAt now: WallTime?
    ) {
        self.path = path
        do {
            let repair = try DirectoryRepair(path, files: files, defaults: defaults)
            inspection = repair.inspection
            switch repair.proposal {
            case .nothingToRepair:
                (status, conclusion) = (.sound, "No damage found; nothing to repair.")
                return
            case .refuseClusterMember:
                (status, conclusion) = (.refused, Self.clusterRemedy)
                return
            case .finishInterrupted:
                conclusion = "A repair was interrupted. Add --apply to finish it."
            case .plan(let proposed):
                plan = proposed
                conclusion = "Nothing was changed. Add --apply to carry out this plan."
            }
            guard let now else {
                status = .damaged
                return
            }
            quarantined = try repair.apply(now: now)
            (status, conclusion) = (.repaired, "Repaired; start the node.")
        } catch {
            conclusion = "\(error)" + (plan == nil ? "" : "; remove the cause and repair again")
        }
    }

    private func relative(_ file: String) -> String { String(file.dropFirst(path.count + 1)) }

    private var checked: (partitions: Int, segments: Int) {
        let partitions = inspection?.partitions ?? []
        return (partitions.count, partitions.reduce(0) { $0 + $1.survey.segments.count })
    }

    /// The partitions whose checkpoints list records in the object store.
    private var tiered: [(id: TopicPartition, remote: RemoteLog, offsets: Range<Offset>)] {
        (inspection?.partitions ?? []).compactMap { partition in
            let remote = partition.survey.remote
            guard let start = remote.start, start < remote.end else { return nil }
            return (partition.id, remote, start..<remote.end)
        }
    }

    // MARK: Text

    package var text: String {
        var lines: [String] = []
        if let inspection {
            let role = inspection.isClusterMember ? "of a cluster" : "standalone"
            lines.append(
                "\(path): node \(inspection.nodeID), \(role); checked the write-ahead log,"
                    + " \(checked.partitions) partitions and \(checked.segments) segments"
            )
            for (id, remote, offsets) in tiered {
                lines.append(
                    "remote: \(id): \(Self.text(of: offsets)), \(remote.byteCount) bytes in"
                        + " \(remote.extents.count) extents; the object store was not checked"
                )
            }
            for finding in inspection.findings {
                let offsets = finding.offsets.map { " (\(Self.text(of: $0)))" } ?? ""
                lines.append(
                    "\(finding.severity): \(relative(finding.path)): \(finding.message)\(offsets)"
                )
            }
        }
        if let plan {
            lines += plan.steps.map { "plan: \($0)" }
            lines += plan.losses.map { "lost: \(Self.text(of: $0))" }
            if plan.losses.isEmpty { lines.append("lost: no record") }
            lines += plan.warnings.map { "warning: \($0)" }
        }
        lines += quarantined.map { "originals: \($0)" }
        return (lines + [conclusion]).map { Logger.escapingControls($0) + "\n" }.joined()
    }

    private static func text(of offsets: Range<Offset>) -> String {
        "offsets \(offsets.lowerBound) to \(offsets.upperBound - 1)"
    }

    private static func text(of loss: Loss) -> String {
        switch loss {
        case .offsets(let id, let offsets): "\(id): \(text(of: offsets))"
        case .unknownEnd(let id, let first): "\(id): unknown, any records from offset \(first) on"
        case .unknownPartition(let group, let offsets):
            "unknown partition (Raft group \(group)): \(text(of: offsets))"
        }
    }

    // MARK: JSON

    package var json: String {
        let findings = (inspection?.findings ?? []).map { finding -> JSONValue in
            let own: [(name: String, value: JSONValue)] = [
                ("severity", .string(finding.severity.rawValue)),
                ("path", .string(relative(finding.path))), ("message", .string(finding.message)),
            ]
            let offsets = finding.offsets
            return .object(
                own + Self.members(finding.partition, offsets?.lowerBound, offsets?.upperBound)
            )
        }
        let remote = tiered.map { id, remote, offsets -> JSONValue in
            let sizes: [(name: String, value: JSONValue)] = [
                ("bytes", .optional(remote.byteCount)),
                ("extents", .optional(remote.extents.count)),
            ]
            return .object(Self.members(id, offsets.lowerBound, offsets.upperBound) + sizes)
        }
        let members: [(name: String, value: JSONValue)] = [
            ("status", .string(status.rawValue)), ("message", .string(conclusion)),
            ("directory", .string(path)), ("node_id", .optional(inspection?.nodeID.rawValue)),
            ("cluster_member", inspection.map { .bool($0.isClusterMember) } ?? .null),
            ("partitions", .optional(checked.partitions)),
            ("segments", .optional(checked.segments)), ("findings", .array(findings)),
            ("remote", .array(remote)),
            ("plan", .array((plan?.steps ?? []).map(JSONValue.string))),
            ("lost", .array((plan?.losses ?? []).map(Self.json(of:)))),
            ("warnings", .array((plan?.warnings ?? []).map(JSONValue.string))),
            ("originals", .array(quarantined.map(JSONValue.string))),
        ]
        return JSONValue.object(members).text + "\n"
    }

    private static func json(of loss: Loss) -> JSONValue {
        switch loss {
        case .offsets(let id, let offsets):
            .object(members(id, offsets.lowerBound, offsets.upperBound))
        case .unknownEnd(let id, let first): .object(members(id, first, nil))
        case .unknownPartition(_, let offsets):
            .object(members(nil, offsets.lowerBound, offsets.upperBound))
        }
    }

    /// A value that is unknown or does not apply is `null`.
    private static func members(
        _ id: TopicPartition?,
        _ first: Offset?,
        _ end: Offset?
    ) -> [(name: String, value: JSONValue)] {
        let last: Int64? = end.map { $0.rawValue - 1 }
        return [
            ("topic", .optional(id?.topic)), ("partition", .optional(id?.partition)),
            ("first_offset", .optional(first?.rawValue)), ("last_offset", .optional(last)),
        ]
    }
}
