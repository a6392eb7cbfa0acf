import Bytes
import Raft
import RaftRuntime

/// The versions of the protocol that this code speaks.
enum ProtocolVersion {
    static let spoken: ClosedRange<UInt8> = 1...1
}

/// The first message of a connection, sent by the caller.
///
/// | offset | bytes | field |
/// |---|---|---|
/// | 0 | 1 | oldest supported version |
/// | 1 | 1 | newest supported version |
/// | 2 | 1 | stream: 0 messages, 1 liveness, 2 snapshots, 3 calls |
/// | 3 | 8 | id of the caller |
/// | 11 | 8 | id of the called node |
/// | 19 | 8 | incarnation of the caller |
/// | 27 | 1 | length of the cluster id |
/// | 28 | … | cluster id, UTF-8 |
/// | … | 1 | length of the id of the caller's data directory, 0 if it sends none |
/// | … | … | that id, UTF-8 |
/// | … | 32 | a nonce, only if the caller has a secret; see ``SecretExchange`` |
///
/// Later versions may append fields, and keep these.
struct Hello: Equatable {
    var versions: ClosedRange<UInt8>
    /// A raw number, because a later version may have more streams.
    var stream: UInt8
    var caller: NodeIdentity
    var called: ReplicaID
    /// Empty if the caller has no secret.
    var nonce = ByteSlice()

    var bytes: ByteSlice {
        var writer = ByteWriter(capacity: 64)
        writer.write(versions.lowerBound)
        writer.write(versions.upperBound)
        writer.write(stream)
        writer.write(caller.node.rawValue)
        writer.write(called.rawValue)
        writer.write(caller.incarnation)
        writer.write(short: caller.cluster)
        writer.write(short: caller.directory)
        writer.write(nonce)
        return Envelope.seal(Envelope.hello, writer.finishContiguous())
    }

    static func read(_ content: ByteSlice) throws(GreetingError) -> Hello {
        do {
            var reader = ByteReader(content)
            let versions = try reader.readVersions()
            let stream = try reader.read(UInt8.self)
            let node = ReplicaID(try reader.read(UInt64.self))
            let called = ReplicaID(try reader.read(UInt64.self))
            let incarnation = try reader.read(UInt64.self)
            let cluster = try reader.readShort()
            let directory = try reader.readShort()
            let hasNonce = reader.remaining >= SecretExchange.nonceBytes
            return Hello(
                versions: versions,
                stream: stream,
                caller: NodeIdentity(
                    cluster: cluster,
                    node: node,
                    incarnation: incarnation,
                    directory: directory
                ),
                called: called,
                nonce: hasNonce ? try reader.readSlice(SecretExchange.nonceBytes) : ByteSlice()
            )
        } catch {
            throw .malformed
        }
    }
}

/// The called node's response to a ``Hello``.
///
/// | offset | bytes | field |
/// |---|---|---|
/// | 0 | 1 | oldest supported version |
/// | 1 | 1 | newest supported version; the connection uses the newest that both support |
/// | 2 | 1 | 0 if accepted, else the number of a ``HandshakeRefusal/Reason`` |
/// | 3 | 8 | id of the responder |
/// | 11 | 8 | its incarnation |
/// | 19 | 1 | length of its cluster id |
/// | 20 | … | cluster id, UTF-8 |
/// | … | 8 | for a duplicate: the incarnation of the other process with the caller's id, or 0 |
/// | … | 1 | length of the id of that process's data directory |
/// | … | … | that id, UTF-8 |
struct HelloResponse: Equatable {
    var versions: ClosedRange<UInt8>
    var refusal: HandshakeRefusal.Reason?
    var responder: NodeIdentity
    var conflicting: PeerIncarnation?

    var bytes: ByteSlice {
        var writer = ByteWriter(capacity: 64)
        writer.write(versions.lowerBound)
        writer.write(versions.upperBound)
        writer.write(refusal?.rawValue ?? 0)
        writer.write(responder.node.rawValue)
        writer.write(responder.incarnation)
        writer.write(short: responder.cluster)
        writer.write(conflicting?.incarnation ?? 0)
        writer.write(short: conflicting?.directory ?? "")
        return Envelope.seal(Envelope.response, writer.finishContiguous())
    }

    static func read(_ content: ByteSlice) throws(GreetingError) -> HelloResponse {
        do {
            var reader = ByteReader(content)
            let versions = try reader.readVersions()
            let number = try reader.read(UInt8.self)
            let refusal = HandshakeRefusal.Reason(rawValue: number)
            guard number == 0 || refusal != nil else { throw GreetingError.malformed }
            let node = ReplicaID(try reader.read(UInt64.self))
            let incarnation = try reader.read(UInt64.self)
            let cluster = try reader.readShort()
            let conflicting = PeerIncarnation(
                incarnation: try reader.read(),
                directory: try reader.readShort()
            )
            return HelloResponse(
                versions: versions,
                refusal: refusal,
                responder: NodeIdentity(cluster: cluster, node: node, incarnation: incarnation),
                conflicting: conflicting == PeerIncarnation() ? nil : conflicting
            )
        } catch {
            throw .malformed
        }
    }
}

extension HandshakeRefusal {
    init(
        _ reason: Reason,
        of hello: Hello,
        by response: HelloResponse
    ) {
        self.init(
            reason: reason,
            caller: hello.caller,
            called: hello.called,
            responder: response.responder,
            callerVersions: hello.versions,
            responderVersions: response.versions,
            conflicting: response.conflicting
        )
    }
}

extension Hello {
    /// Returns the reason to refuse the caller, judged only by its hello and the list of peers.
    func refusal(
        at node: NodeIdentity,
        _ versions: ClosedRange<UInt8> = ProtocolVersion.spoken,
        knows: (ReplicaID) -> Bool
    ) -> HandshakeRefusal.Reason? {
        if !versions.overlaps(self.versions) { return .unsupportedVersion }
        if caller.cluster != node.cluster { return .wrongCluster }
        if called != node.node { return .wrongNode }
        if caller.node == node.node { return .duplicateNode }
        if !knows(caller.node) { return .unknownPeer }
        if PeerFrame.Stream(rawValue: stream) == nil { return .unknownStream }
        return nil
    }
}

extension ByteWriter {
    fileprivate mutating func write(short text: String) {
        write(UInt8(truncatingIfNeeded: text.utf8.count))
        write(utf8: text)
    }
}

extension ByteReader {
    fileprivate mutating func readVersions() throws(MalformedBytes) -> ClosedRange<UInt8> {
        let oldest = try read(UInt8.self)
        let newest = try read(UInt8.self)
        guard oldest <= newest else { throw .unsupportedVersion(Int16(oldest)) }
        return oldest...newest
    }

    fileprivate mutating func readShort() throws(MalformedBytes) -> String {
        try readUTF8(Int(try read(UInt8.self)))
    }
}
