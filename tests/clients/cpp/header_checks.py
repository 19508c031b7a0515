"""Turns the public declarations in clang's JSON AST into one-line compile checks, in the vocabulary of header_checks.inc."""
import json
import re

FUNCTIONS = ("FunctionDecl", "CXXMethodDecl", "CXXConstructorDecl", "CXXConversionDecl")
CLASSES = ("CXXRecordDecl", "ClassTemplateSpecializationDecl", "ClassTemplatePartialSpecializationDecl")
SAMPLE_ARGUMENTS = {"TemplateTypeParmDecl": "int", "NonTypeTemplateParmDecl": "0"}  # a template is checked in one instantiation
TRAITS = ("class", "default_constructible", "copy_constructible", "copy_assignable", "move_constructible", "move_assignable")


def parse(dump):
    """Returns the AST with a file in each location: clang omits the file where it repeats the previous one."""
    file = None

    def complete(node):
        nonlocal file
        if "offset" in node:
            file = node.setdefault("file", file)
        return node
    return json.loads(dump, object_hook=complete)


def children(node, *kinds):
    return [child for child in node.get("inner", []) if child.get("kind") in kinds]


def spell(node, names):
    """Returns the node's type as it is written outside of its class. `names` maps member types and template parameters."""
    text = re.sub(r"type-parameter-\d+-\d+", "int", node["type"]["qualType"])
    return re.sub(r"(?<![:\w])\w+\b(?!<)", lambda word: names.get(word[0], word[0]), text)


def signature(node, names):
    """Returns the result type, the parameter types and the qualifiers."""
    text = re.sub(r" noexcept.*| -> .*", "", spell(node, names))
    start = next(at for at, letter in enumerate(text) if letter == "(" and text.count("<", 0, at) == text.count(">", 0, at))
    return text[:start].strip(), [spell(each, names) for each in children(node, "ParmVarDecl")], text.rpartition(")")[2].strip()


def calls(node, name, owner, names):
    """Yields a call for each number of arguments that the function accepts."""
    result, types, qualifiers = signature(node, names)
    this = [f"std::declval<{qualifiers.strip('& ')} {owner}{'&&' if '&&' in qualifiers else '&'}>()".replace("< ", "<")] if owner else []
    for count in range(sum("init" not in each for each in children(node, "ParmVarDecl")), len(types) + 1):
        arguments = [f"Arg<{each}>()" for each in types[:count]]
        call = f"{name}({', '.join(arguments)})"
        if node["kind"] == "CXXConstructorDecl":
            yield f"IS(constructible, {', '.join([owner] + types[:count])});"
            if count == 1:
                yield f"IS(convertible, {types[0]}, {owner});"
            continue
        if (operator := re.fullmatch(r"operator([-+*/<=>!]+)", node["name"])) and len(this + arguments) == 2:
            call = f" {operator[1]} ".join(this + arguments)
        elif owner:
            call = f"{owner}::{call}" if node.get("storageClass") == "static" else f"{this[0]}.{call}"
        yield f"CALL({call}, {'void' if 'auto' in result.split() else result});"


def class_checks(node, name, names, pure_virtuals):
    types = children(node, "CXXRecordDecl", "EnumDecl", "TypeAliasDecl", "TypedefDecl")
    names = names | {each["name"]: f"{name}::{each['name']}" for each in types if "name" in each} | {node["name"]: name}
    yield from (f"IS({trait}, {name});" for trait in TRAITS)
    bases = [spell(base, names) for base in node.get("bases", []) if base["access"] == "public"]
    yield from (f"IS(convertible, {name}*, {base}*);" for base in bases)
    if node["definitionData"].get("isAggregate") and (fields := children(node, "FieldDecl")):
        yield f"CALL(({name}{{{', '.join('.%s = {}' % field['name'] for field in fields)}}}), void);"
    pure_virtuals[name] = [each for base in bases for each in pure_virtuals.get(base, [])]
    access = "private" if node["tagUsed"] == "class" else "public"
    for member in node.get("inner", []):
        access = member["access"] if member["kind"] == "AccessSpecDecl" else access
        if member["kind"] == "CXXMethodDecl" and member.get("virtual"):
            result, parameters, qualifiers = signature(member, names)
            noexcept = "noexcept" if "noexcept" in member["type"]["qualType"] else ""
            override = f"{result} {member['name']}({', '.join(parameters)}) {qualifiers} {noexcept} override;"
            override = " ".join(override.split())
            yield f"struct Derived : {name} {{ {override} }};"
            pure_virtuals[name] += [override] if member.get("pure") else []
        if member["kind"] == "FriendDecl":
            yield from (check for friend in children(member, "FunctionDecl") for check in checks(friend, "", names, pure_virtuals))
        elif access == "public":
            yield from checks(member, name, names, pure_virtuals)
        elif access == "protected" and "name" in member:
            derived = f"struct Derived : {name} {{ using {name}::{member['name']}; }};"
            yield from (f"{derived} {check}" for check in checks(member, "Derived", names, pure_virtuals))
    if pure_virtuals[name] and not children(node, "FinalAttr"):
        yield f"struct Derived : {name} {{ {' '.join(pure_virtuals[name])} }}; static_assert(!std::is_abstract_v<Derived>);"


def checks(node, owner, names, pure_virtuals, template_arguments=""):
    """Yields the candidate checks of a declaration. Some, such as the traits of a class, may not hold even for its release."""
    kind, name = node["kind"], node.get("name", "") + template_arguments
    qualified = f"{owner}::{name}" if owner else name
    if (node.get("isImplicit") and name != "operator==") or node.get("explicitlyDeleted"):
        return
    if "parentDeclContextId" in node and kind in ("CXXRecordDecl", "CXXMethodDecl", "CXXConstructorDecl"):
        return  # a member that is defined outside of its class
    if kind in ("ClassTemplateDecl", "FunctionTemplateDecl", "TypeAliasTemplateDecl", "VarTemplateDecl"):
        samples = {each.get("name"): SAMPLE_ARGUMENTS[each["kind"]] for each in children(node, *SAMPLE_ARGUMENTS)}
        pattern = children(node, "CXXRecordDecl", "TypeAliasDecl", "VarDecl", *FUNCTIONS)[0]
        yield from checks(pattern, owner, names | samples, pure_virtuals, f"<{', '.join(samples.values())}>")
    elif kind in CLASSES and node.get("completeDefinition") and name:
        if kind != "CXXRecordDecl":  # a specialization of std::hash or the like
            names = names | {each.get("name"): SAMPLE_ARGUMENTS[each["kind"]] for each in children(node, *SAMPLE_ARGUMENTS)}
            arguments = [spell(each, names) if "type" in each else "0" for each in children(node, "TemplateArgument")]
            qualified = f"std::{name}<{', '.join(arguments)}>"
        yield from class_checks(node, qualified, names, pure_virtuals)
    elif kind in FUNCTIONS:
        yield from calls(node, name, owner, names)
    elif kind == "EnumDecl":
        scope = qualified.rstrip(":") + "::" if qualified else ""
        yield from (f"CONSTANT({scope}{each['name']}, {qualified if name else 'decltype(%s%s)' % (scope, each['name'])});"
                    for each in children(node, "EnumConstantDecl"))
    elif kind in ("FieldDecl", "VarDecl", "TypeAliasDecl", "TypedefDecl"):
        macro = {"FieldDecl": "FIELD", "VarDecl": "CONSTANT" if node.get("constexpr") else "VALUE"}.get(kind, "ALIAS")
        yield f"{macro}({qualified}, {spell(node, names)});"
    elif kind == "UsingDecl" and not owner:
        yield f"using {{namespace}}::{name.rpartition('::')[2]};"


def declarations(node, namespace=()):
    """Yields the file, the namespace and the node of each declaration at namespace scope."""
    for child in node.get("inner", []):
        if child["kind"] == "NamespaceDecl":
            yield from declarations(child, namespace + (child["name"],))
        elif file := child.get("loc", {}).get("expansionLoc", child.get("loc", {})).get("file"):
            yield file, "::".join(namespace), child


def macro_checks(text):
    for name, parameters in re.findall(r"^#define (\w+)(\(.*?\))?", text, re.MULTILINE):
        yield f"MACRO({name}{parameters.replace('...', 'x')});"
