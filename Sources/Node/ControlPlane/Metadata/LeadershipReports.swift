import ClusterMetadata
import KafkaProtocol
import Platform

/// Reports this node's leaderships, in-sync replicas and group members to the metadata, for nodes
/// outside those groups.
///
/// One report is in flight at a time, and the next begins after a short pause and batches the
/// changes since. Each report is a metadata write, and creating many topics would otherwise cause
/// one per partition. An isolated change is reported at once.
actor LeadershipReports: LoopActor {
    private static let pause = Nanoseconds.milliseconds(100)
    private static let rest = Nanoseconds.milliseconds(50)

    nonisolated let loop: EventLoop

    private let nodeID: NodeID
    private let metadata: MetadataService
    private var due: [UInt64: PartitionLeadership] = [:]
    private var members: [UInt64: GroupMembersReport] = [:]
    private var isRunning = false

    init(loop: EventLoop, nodeID: NodeID, metadata: MetadataService) {
        self.loop = loop
        self.nodeID = nodeID
        self.metadata = metadata
    }

    func take(_ findings: LeaderDuties.Findings) {
        for report in findings.leaderships { due[report.groupID] = report.leadership }
        for report in findings.members { members[report.groupID] = report }
        guard !isRunning else { return }
        isRunning = true
        Task.immediate(executorPreference: loop) { await self.run() }
    }

    private func run() async {
        while !due.isEmpty || !members.isEmpty {
            await reportLeaderships()
            await reportMembers()
            await loop.sleep(for: Self.rest)
        }
        isRunning = false
    }

    /// If the write fails, the group's leader finds and reports the change again.
    private func reportMembers() async {
        guard !members.isEmpty else { return }
        let reports = members.values.sorted { $0.groupID < $1.groupID }
        members = [:]
        _ = try? await metadata.write(MetadataCommand(.reportMembers(reports)))
    }

    private func reportLeaderships() async {
        guard !due.isEmpty else { return }
        let reports = due.sorted { $0.key < $1.key }
            .map { GroupLeadership(groupID: $0.key, $0.value) }
        due = [:]
        let epoch = await metadata.brokerEpoch
        do {
            let response = try await metadata.write(
                MetadataCommand(.reportLeaderships(broker: nodeID, epoch: epoch, reports))
            )
            try response.requireDone()
        } catch {
            // Newer reports of the same groups take precedence.
            for report in reports where due[report.groupID] == nil {
                due[report.groupID] = report.leadership
            }
            await loop.sleep(for: Self.pause)
        }
    }
}
