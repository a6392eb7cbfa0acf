import Bytes
import KafkaProtocol
import KafkaWire
import NodeCore
import Platform

/// A client instance as the console shows it.
///
///     id | client id, software, its version, principal, host as short texts | port u16 | state u8
///     | error i16 | age in ms i64 | interval in ms i32 | series i32 | values u16, and for each its
///     name, topic and attributes as short texts | is counter u8 | the bits of a double u64
package struct ClientReport: Equatable, Sendable {
    package enum State: UInt8, Sendable { case pushing, refused, unresponsive, closed }

    package struct Value: Equatable, Sendable {
        package let key: SeriesKey
        package let isCounter: Bool
        package let value: Double
    }

    package let id: KafkaUUID
    package let origin: ClientOrigin
    package let state: State
    package let error: ErrorCode
    /// Of its last push.
    package let ageMilliseconds: Int64
    package let intervalMilliseconds: Int32
    package let seriesCount: Int32
    /// Sorted; empty in a list of all instances.
    package private(set) var values: [Value] = []

    init(_ id: KafkaUUID, _ instance: ClientTable.Instance, at now: Int64, withValues: Bool) {
        (self.id, origin, error) = (id, instance.origin, instance.error)
        state =
            if instance.phase == .terminated { .closed } else if instance.isOverdue(at: now) {
                .unresponsive
            } else { instance.error == .none ? .pushing : .refused }
        ageMilliseconds = max(0, now - instance.pushedAt) / 1_000_000
        intervalMilliseconds = instance.intervalMilliseconds
        seriesCount = Int32(instance.series.count)
        guard withValues else { return }
        values = instance.series.sorted { $0.key < $1.key }.map {
            Value(key: $0.key, isCounter: $0.value.kind != .gauge, value: $0.value.value)
        }
    }

    fileprivate func write(to writer: inout ByteWriter) {
        writer.write(id)
        for text in origin.texts { writer.write(shortText: text) }
        writer.write(origin.port)
        writer.write(state.rawValue)
        writer.write(error.rawValue)
        writer.write(ageMilliseconds)
        writer.write(intervalMilliseconds)
        writer.write(seriesCount)
        writer.write(UInt16(values.count))
        for value in values {
            for text in [value.key.name, value.key.topic, value.key.attributes] {
                writer.write(shortText: text)
            }
            writer.write(UInt8(value.isCounter ? 1 : 0))
            writer.write(value.value.bitPattern)
        }
    }

    fileprivate init(from reader: inout ByteReader) throws(MalformedBytes) {
        id = try reader.readUUID()
        origin = ClientOrigin(
            clientID: try reader.readShortText(),
            softwareName: try reader.readShortText(),
            softwareVersion: try reader.readShortText(),
            principal: try reader.readShortText(),
            host: try reader.readShortText(),
            port: try reader.read()
        )
        let raw: UInt8 = try reader.read()
        guard let known = State(rawValue: raw) else { throw .unsupportedVersion(Int16(raw)) }
        state = known
        error = ErrorCode(rawValue: try reader.read()) ?? .unknownServerError
        (ageMilliseconds, intervalMilliseconds) = (try reader.read(), try reader.read())
        seriesCount = try reader.read()
        for _ in 0..<(try reader.read(UInt16.self)) {
            let key = SeriesKey(
                name: try reader.readShortText(),
                topic: try reader.readShortText(),
                attributes: try reader.readShortText()
            )
            let isCounter = try reader.read(UInt8.self) != 0
            let value = Double(bitPattern: try reader.read())
            values.append(Value(key: key, isCounter: isCounter, value: value))
        }
    }
}

/// Gives the console of any node the instances that push to this one.
///
/// The request is empty for all instances, or the id of one for its values too. The response is
/// version u8 = 1, then reports to its end.
package struct ClientMetricsCall: NodeCallHandler {
    package static let operations: [NodeOperation] = [.clientMetrics]

    private let receiver: ClientMetricsReceiver
    private let worker: Worker

    package init(_ receiver: ClientMetricsReceiver, worker: Worker) {
        self.receiver = receiver
        self.worker = worker
    }

    package static func request(for id: KafkaUUID?) -> ByteSlice {
        var writer = ByteWriter(capacity: 16)
        if let id { writer.write(id) }
        return writer.finishContiguous()
    }

    package func serve(_ call: NodeCall) async -> ByteSlice? {
        var reader = ByteReader(call.payload)
        let id = try? reader.readUUID()
        guard call.payload.isEmpty || id != nil else { return nil }
        return await worker.run { [receiver] in Self.encoded(receiver.reports(of: id)) }
    }

    static func encoded(_ reports: [ClientReport]) -> ByteSlice {
        var writer = ByteWriter(capacity: 1 + 256 * reports.count)
        writer.write(UInt8(1))
        for report in reports { report.write(to: &writer) }
        return writer.finishContiguous()
    }

    package static func reports(in response: ByteSlice) throws(MalformedBytes) -> [ClientReport] {
        var reader = ByteReader(response)
        let version: UInt8 = try reader.read()
        guard version == 1 else { throw .unsupportedVersion(Int16(version)) }
        var reports: [ClientReport] = []
        while reader.remaining > 0 { reports.append(try ClientReport(from: &reader)) }
        return reports
    }
}

extension ClientMetricsReceiver {
    /// All instances, or those with one id and their values; sorted.
    func reports(of id: KafkaUUID?) -> [ClientReport] {
        let now = clock.monotonicNanoseconds
        return currentTable(at: now).instances.filter { id == nil || $0.key.id == id }
            .sorted {
                ($0.key.clientID, $0.key.id.high, $0.key.id.low, $0.key.principal)
                    < ($1.key.clientID, $1.key.id.high, $1.key.id.low, $1.key.principal)
            }
            .map { ClientReport($0.key.id, $0.value, at: now, withValues: id != nil) }
    }
}
