import Bytes

/// The building blocks of generated encoders.
extension ByteWriter {
    private mutating func writeLength(_ length: Int, flexible: Bool) {
        if flexible {
            writeUnsignedVarint(UInt32(length) + 1)
        } else {
            write(Int32(length))
        }
    }

    package mutating func writeNullLength(flexible: Bool) {
        if flexible { writeUnsignedVarint(0) } else { write(Int32(-1)) }
    }

    package mutating func writeNullString(flexible: Bool) {
        if flexible { writeUnsignedVarint(0) } else { write(Int16(-1)) }
    }

    package mutating func writeCount(_ count: Int, flexible: Bool) {
        writeLength(count, flexible: flexible)
    }

    /// Writes an error code, and adds it to `errorCodes` unless it means success.
    package mutating func writeErrorCode(_ code: Int16) {
        write(code)
        if code != 0 { recordErrorCode(code) }
    }

    @inline(never)
    private mutating func recordErrorCode(_ code: Int16) {
        if errorCodes == nil { errorCodes = [] }
        errorCodes?.append(code)
    }

    package mutating func writeString(_ text: String, flexible: Bool) throws(EncodingError) {
        let unescaped = text.mayHaveEscapes ? text.wireBytes : nil
        let length = unescaped?.count ?? text.utf8.count
        if flexible {
            writeUnsignedVarint(UInt32(length) + 1)
        } else {
            guard length <= Int(Int16.max) else { throw .stringTooLong(length) }
            write(Int16(length))
        }
        guard let unescaped else { return write(utf8: text) }
        unescaped.withUnsafeBytes { write(contentsOf: $0) }
    }

    package mutating func writeBytes(_ bytes: ByteSlice, flexible: Bool) {
        writeLength(bytes.count, flexible: flexible)
        write(bytes)
    }

    package mutating func writeRecords(_ records: ByteRope, flexible: Bool) {
        writeLength(records.count, flexible: flexible)
        write(records)
    }

    /// Tagged fields in the order of their tags.
    package mutating func writeTaggedFields(_ fields: [TaggedField]) {
        writeUnsignedVarint(UInt32(fields.count))
        for field in fields.count > 1 ? fields.sorted(by: { $0.tag < $1.tag }) : fields {
            writeUnsignedVarint(field.tag)
            writeUnsignedVarint(UInt32(field.data.count))
            write(field.data)
        }
    }
}

/// Why a message cannot be written in a version, which is a bug in this program.
package enum EncodingError: Error, Equatable {
    case fieldNotInVersion(message: String, field: String, version: Int16)
    case unexpectedNull(message: String, field: String, version: Int16)
    /// The string is too long for a non-compact length.
    case stringTooLong(Int)
}

/// A tagged field the schema does not know; kept, and written back.
package struct TaggedField: Equatable, Sendable {
    package var tag: UInt32
    package var data: ByteSlice

    package init(tag: UInt32, data: ByteSlice) {
        self.tag = tag
        self.data = data
    }
}
