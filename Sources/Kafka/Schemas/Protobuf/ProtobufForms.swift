import CProtobuf

/// Properties that only Protobuf schemas have; docs/decisions/0110-protobuf-message-indexes.md has
/// the reasons.
extension Schema {
    private var protobuf: ProtobufSchema? { parsed as? ProtobufSchema }

    /// The full names of the messages whose indexes serializers count differently.
    package var ambiguousMessages: [String] { protobuf?.indexes.ambiguous ?? [] }

    /// Why clients may misread this schema, and the remedy.
    package var warning: String? {
        if let first = ambiguousMessages.first {
            return "Serializers differ on the index of the message \(first), because a map or a "
                + "group is declared before it, so a reader may take it for another message. "
                + "Declare nested messages before maps and groups."
        }
        if let name = protobuf?.unknownOption {
            return "The option \(name) is unknown and has no effect. Correct its spelling, or put "
                + "the name of a custom option in parentheses."
        }
        return protobuf?.wrongOption.map {
            "An option is wrong, and clients that read the descriptor do not see it (\($0)). "
                + "Register a version that corrects it."
        }
    }

    /// The text for a new version, if this one would be taken for a text that release 0.3.0 stored.
    package var textOfNewVersion: String? {
        guard let protobuf, !protobuf.isFromDescriptor, protobuf.footer.isEmpty,
            !ambiguousMessages.isEmpty
        else { return nil }
        return text + ProtobufSchema.countsWrittenMessages
    }

    /// The text that a request with the parameter `normalize=true` means, if it is another.
    ///
    /// Java's serializer then writes the entry types of maps out, but does not count them.
    package func textOfNormalizingClient(
        limits: SchemaLimits = .standard
    ) throws(SchemaError) -> String? {
        guard let protobuf, !protobuf.isFromDescriptor, protobuf.hasMapBesideMessage else {
            return nil
        }
        let inline = try protobuf.compiled(with: CPROTOBUF_INLINE_MAPS, limits: limits).text
        let isSame = protobuf.text.utf8.starts(with: inline.utf8)
        return isSame ? nil : inline + ProtobufSchema.countsWrittenMessages
    }

    /// What release 0.3.0 stored for a descriptor: a text without the options that it did not know.
    ///
    /// It is `nil` for a schema that was given as a text, or that the release refused.
    package func descriptorTextBeforeLevel4(limits: SchemaLimits = .standard) -> String? {
        guard let protobuf, protobuf.isFromDescriptor,
            let former = try? protobuf.compiled(
                with: CPROTOBUF_INLINE_MAPS_OLD_OPTIONS,
                limits: limits
            ), !former.isAdapted
        else { return nil }
        return former.text
    }

    /// The other values of `canonicalForm` that release 0.3.0 or Confluent's registry gave this schema.
    package func formerCanonicalForms(limits: SchemaLimits = .standard) -> [String] {
        guard let protobuf, protobuf.hasMapBesideMessage || protobuf.needsLevel4 else { return [] }
        var forms = [canonicalForm]
        for change in [
            CPROTOBUF_INLINE_MAPS, CPROTOBUF_INLINE_MAPS_OLD_OPTIONS, CPROTOBUF_MAPS_FIRST,
        ] {
            // A form that cannot be printed was never stored.
            let changed = try? protobuf.compiled(with: change, limits: limits)
            guard let form = changed.map({ Self.ascii($0.normalizedText) }) else { continue }
            if !forms.contains(form) { forms.append(form) }
        }
        return Array(forms.dropFirst())
    }
}
