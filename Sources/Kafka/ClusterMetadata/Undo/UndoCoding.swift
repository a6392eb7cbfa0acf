import Bytes
import KafkaWire

/// Layout, in the fields of `MetadataFields.swift`: each enum is a u8 (from 1, in the order of its
/// cases) and its fields; an act and a previous value are their properties in order.
extension UndoRecord {
    func write(to writer: inout ByteWriter) {
        switch self {
        case .act(let act):
            writer.write(UInt8(1))
            act.write(to: &writer)
        case .end(let id, let ending):
            writer.write(UInt8(2))
            writer.write(id)
            writer.write(ending.rawValue)
        case .topic(let id, let name, let directory):
            writer.write(UInt8(3))
            writer.write(id)
            writer.write(text: name)
            writer.write(text: directory)
        case .rename(let id, let name):
            writer.write(UInt8(4))
            writer.write(id)
            writer.write(text: name)
        case .nextID(let id):
            writer.write(UInt8(5))
            writer.write(id)
        case .deferredMarker(let id, let marker):
            writer.write(UInt8(6))
            writer.write(id)
            marker.write(to: &writer)
        }
    }

    init(from reader: inout ByteReader) throws(MalformedBytes) {
        switch try reader.read(UInt8.self) {
        case 1: self = .act(try UndoAct(from: &reader))
        case 2: self = .end(act: try reader.read(), try reader.readCase(of: UndoEnding.self))
        case 3:
            self = .topic(
                id: try reader.readUUID(),
                name: try reader.readText(),
                directory: try reader.readText()
            )
        case 4: self = .rename(topicID: try reader.readUUID(), to: try reader.readText())
        case 5: self = .nextID(try reader.read())
        case 6: self = .deferredMarker(act: try reader.read(), try DeferredMarker(from: &reader))
        case let other: throw .unsupportedVersion(Int16(other))
        }
    }
}

extension UndoCommand {
    func write(to writer: inout ByteWriter) {
        switch self {
        case .deleteRecords(let topicID, let node, let isMirror):
            writer.write(UInt8(1))
            writer.write(topicID)
            writer.write(node)
            writer.write(flag: isMirror)
        case .begin(let id, let name):
            writer.write(UInt8(2))
            writer.write(id)
            writer.write(optionalText: name)
        case .purge(let id, let isTiered):
            writer.write(UInt8(3))
            writer.write(id)
            writer.write(flag: isTiered)
        case .finish(let id, let markers):
            writer.write(UInt8(4))
            writer.write(id)
            writer.write(markers)
        case .expire: writer.write(UInt8(5))
        case .yield(let id):
            writer.write(UInt8(6))
            writer.write(id)
        case .keepCopy(let id):
            writer.write(UInt8(7))
            writer.write(id)
        case .deferMarker(let id, let marker):
            writer.write(UInt8(8))
            writer.write(id)
            marker.write(to: &writer)
        }
    }

    init(from reader: inout ByteReader) throws(MalformedBytes) {
        switch try reader.read(UInt8.self) {
        case 1:
            self = .deleteRecords(
                topicID: try reader.readUUID(),
                node: try reader.read(),
                isMirror: try reader.readFlag()
            )
        case 2: self = .begin(act: try reader.read(), name: try reader.readOptionalText())
        case 3: self = .purge(act: try reader.read(), isTiered: try reader.readFlag())
        case 4: self = .finish(act: try reader.read(), markers: try reader.read())
        case 5: self = .expire
        case 6: self = .yield(act: try reader.read())
        case 7: self = .keepCopy(act: try reader.read())
        case 8: self = .deferMarker(act: try reader.read(), try DeferredMarker(from: &reader))
        case let other: throw .unsupportedVersion(Int16(other))
        }
    }
}

extension UndoAct {
    fileprivate func write(to writer: inout ByteWriter) {
        writer.write(id)
        kind.write(to: &writer)
        writer.write(topicID)
        writer.write(text: topic)
        writer.write(optionalText: principal)
        writer.write(time)
        writer.write(lastTime)
        switch state {
        case .kept: writer.write(UInt8(1))
        case .undoing(let name):
            writer.write(UInt8(2))
            writer.write(optionalText: name)
        case .purging(let since):
            writer.write(UInt8(3))
            writer.write(since)
        }
        writer.write(flag: wasTiered)
    }

    fileprivate init(from reader: inout ByteReader) throws(MalformedBytes) {
        id = try reader.read()
        kind = try Kind(from: &reader)
        topicID = try reader.readUUID()
        topic = try reader.readText()
        principal = try reader.readOptionalText()
        time = try reader.read()
        lastTime = try reader.read()
        switch try reader.read(UInt8.self) {
        case 1: state = .kept
        case 2: state = .undoing(name: try reader.readOptionalText())
        case 3: state = .purging(since: try reader.read())
        case let other: throw .unsupportedVersion(Int16(other))
        }
        wasTiered = try reader.readFlag()
    }
}

extension UndoAct.Kind {
    fileprivate func write(to writer: inout ByteWriter) {
        switch self {
        case .topicDeletion: writer.write(UInt8(1))
        case .recordDeletion(let nodes):
            writer.write(UInt8(2))
            writer.write(brokers: nodes)
        case .mirrorStart: writer.write(UInt8(3))
        case .retention(let previous):
            writer.write(UInt8(4))
            writer.write(list: previous) { $1.write(to: &$0) }
        case .compaction(let previous, let copy):
            writer.write(UInt8(5))
            writer.write(list: previous) { $1.write(to: &$0) }
            writer.write(copy)
        }
    }

    fileprivate init(from reader: inout ByteReader) throws(MalformedBytes) {
        switch try reader.read(UInt8.self) {
        case 1: self = .topicDeletion
        case 2: self = .recordDeletion(nodes: try reader.readBrokers())
        case 3: self = .mirrorStart
        case 4: self = .retention(previous: try UndoAct.PreviousValue.readList(&reader))
        case 5:
            self = .compaction(
                previous: try UndoAct.PreviousValue.readList(&reader),
                copy: try reader.readUUID()
            )
        case let other: throw .unsupportedVersion(Int16(other))
        }
    }
}

extension UndoAct.PreviousValue {
    fileprivate func write(to writer: inout ByteWriter) {
        writer.write(text: key)
        writer.write(text: value)
        writer.write(flag: wasSet)
    }

    fileprivate static func readList(_ reader: inout ByteReader) throws(MalformedBytes) -> [Self] {
        try reader.readList(elementBytes: 5) { (reader) throws(MalformedBytes) in
            let key = try reader.readText()
            guard TopicConfigurationKey.named(key) != nil else {
                throw .unexpectedNull(field: "topic configuration")
            }
            return Self(key: key, value: try reader.readText(), wasSet: try reader.readFlag())
        }
    }
}
