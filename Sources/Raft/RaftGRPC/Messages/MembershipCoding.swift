import ProtobufWire
import Raft

// Not generated: a membership can be changed only as a whole, and its sets have a limit.
extension Membership: ProtobufMessage {
    private static var maxReplicas: Int { 1_000 }

    init() { self.init(voters: []) }

    func encode<Sink: ProtobufSink & ~Copyable>(to sink: inout Sink) {
        sink.field(1, voters.map(\.rawValue))
        sink.field(2, outgoingVoters.map(\.rawValue))
        sink.field(3, learners.map(\.rawValue))
        sink.field(4, learnersNext.map(\.rawValue))
        sink.field(5, autoLeave)
    }

    mutating func decode(
        _ field: ProtobufField,
        _ budget: inout ProtobufBudget
    ) throws(ProtobufError) {
        var sets = [voters, outgoingVoters, learners, learnersNext]
        var leaves = autoLeave
        switch field.number {
        case 1...4:
            let position = Int(field.number) - 1
            var added: [UInt64] = []
            try field.append(to: &added, &budget)
            sets[position] += added.map { ReplicaID($0) }
            guard sets[position].count <= Self.maxReplicas else {
                throw .tooManyElements(limit: Self.maxReplicas)
            }
        case 5: field.read(&leaves)
        default: return
        }
        self = Membership(
            voters: sets[0],
            outgoingVoters: sets[1],
            learners: sets[2],
            learnersNext: sets[3],
            autoLeave: leaves
        )
    }
}
