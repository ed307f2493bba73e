/* list.h: intrusive linked lists. `next` and `at` name fields of the item. The macros allocate nothing, and
 * may evaluate their arguments more than once. A list has one owner. */
#ifndef BASE_LIST_H
#define BASE_LIST_H

#include <stddef.h>

/* Appends an item to a struct with the fields `first` and `last`. `last` is undefined while `first` is NULL.
 */
#define QUEUE_APPEND(queue, item, next)                                              \
    do {                                                                             \
        (item)->next = NULL;                                                         \
        *((queue)->first == NULL ? &(queue)->first : &(queue)->last->next) = (item); \
        (queue)->last = (item);                                                      \
    } while (0)

/* Removes an item from the singly linked list that begins at *head, if it is there. Takes linear time. */
#define SLIST_UNLINK(head, item, next)             \
    do {                                           \
        __typeof__(head) link_ = (head);           \
        while (*link_ != NULL && *link_ != (item)) \
            link_ = &(*link_)->next;               \
        if (*link_ != NULL)                        \
            *link_ = (item)->next;                 \
    } while (0)

/* In a doubly linked list, `at` points to the pointer that leads to the item, and is NULL outside the list.
 */
#define DLIST_PUSH(head, item, next, at)      \
    do {                                      \
        (item)->next = *(head);               \
        if ((item)->next != NULL)             \
            (item)->next->at = &(item)->next; \
        (item)->at = (head);                  \
        *(head) = (item);                     \
    } while (0)

/* Removes an item from its doubly linked list, if it is in one. */
#define DLIST_UNLINK(item, next, at)       \
    do {                                   \
        if ((item)->at == NULL)            \
            break;                         \
        *(item)->at = (item)->next;        \
        if ((item)->next != NULL)          \
            (item)->next->at = (item)->at; \
        (item)->at = NULL;                 \
    } while (0)

#endif
