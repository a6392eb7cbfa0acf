import ProtobufWire

// Additions to the generated messages of the calls. `proto/raft_rpc.proto` describes their fields.

extension CallHeader {
    package init(clusterID: String, from: UInt64, to: UInt64 = 0, incarnation: UInt64 = 0) {
        self.clusterID = clusterID
        self.from = from
        self.to = to
        self.incarnation = incarnation
    }
}

extension GroupRoute {
    package init(topic: String, partition: Int32, group: UInt64? = nil) {
        self.topic = topic
        self.partition = partition
        self.group = group
    }

    package init(group: UInt64) { self.group = group }
}

extension ErrorDetail {
    /// The name of the binary trailer that carries the detail.
    static let key = "chronik-error-bin"

    init(_ code: Code) { self.init(code: code.rawValue) }

    /// The error of one group within a call that succeeded: the detail also carries the status.
    init(ofGroup error: RaftCallError) {
        let callStatus = error.status
        self = callStatus.detail ?? ErrorDetail(.none)
        status = callStatus.code.rawValue
        if code == Code.none.rawValue { actualText = callStatus.text }
    }
}

extension ProtobufSink where Self: ~Copyable {
    mutating func field(_ number: UInt32, _ consistency: QueryMetadataRequest.Consistency) {
        field(number, consistency.rawValue)
    }
}

extension ProtobufField {
    func read(_ consistency: inout QueryMetadataRequest.Consistency) throws(ProtobufError) {
        var number = consistency.rawValue
        read(&number)
        guard let known = QueryMetadataRequest.Consistency(rawValue: number) else {
            throw .invalid("consistency \(number)")
        }
        consistency = known
    }
}
